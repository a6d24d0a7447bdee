package web

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNumbersTimesAndTextAreFormattedForDisplay(t *testing.T) {
	for _, test := range [][2]string{
		{Count(-123456), "-123,456"},
		{Count(new(int64(1234567))), "1,234,567"},
		{Count(uint8(7)), "7"},
		{Short(999), "999"},
		{Short(1250), "1.2 k"},
		{Short(999_999), "1 M"},
		{Rate(0), "0"},
		{Rate(0.01), "<0.1"},
		{Rate(1234.5), "1,234"},
		{Plural(1, "record"), "1 record"},
		{Plural(2, "retry", "retries"), "2 retries"},
		{Size(1536), "1.5 KiB"},
		{Percent(0.999), "99 %"},
		{Percent(0.29), "29 %"},
		{Duration(1500 * time.Microsecond), "1.5 ms"},
		{Duration(125 * time.Minute), "2 h 5 min"},
		{Duration(math.MinInt64), "106,751 d 23 h"},
		{Relative(-61 * time.Second), "1 min 1 s ago"},
		{Relative(1001 * time.Second), "in 17 min"},
		{Relative(400 * time.Millisecond), "now"},
		{Time(time.Date(2026, 1, 2, 3, 4, 5, 0, time.FixedZone("", 3600))), "2026-01-02 02:04:05 UTC"},
		{Text([]byte("a\xff\x00\u202eü")), `a\xff\x00\u202eü`},
		{Text(errors.New("failed")), "failed"},
		{Text(new("key")), "key"},
		{Clip(2, "äöü"), "äö…"},
		{Clip(3, "äöü"), "äöü"},
		{Link("pending", "key", "a&b", "name", ""), "pending?key=a%26b"},
		{Link(""), "./"},
	} {
		require.Equal(t, test[1], test[0])
	}
}
