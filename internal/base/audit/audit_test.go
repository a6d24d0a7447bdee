package audit

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestAuditEntryEncodesActionUserReasonAndTimeAsJSON(t *testing.T) {
	require.Equal(t, `{"action":"cancel","by":"ann","reason":"a < b","at":"2026-01-02T12:00:00.001Z"}`,
		string(Entry{"cancel", "ann", "a < b", noon.Add(1500 * time.Microsecond)}.Encode()))
	longest := Entry{"reschedule", strings.Repeat("\x01", MaxText), strings.Repeat("\x01", MaxText), noon}
	got, ok := Parse(longest.Encode())
	require.True(t, ok)
	require.Equal(t, longest, got)
}

func TestRecordHeadersKeepOnlyLatestValidAuditEntries(t *testing.T) {
	var all []Entry
	for i := range MaxEntries + 2 {
		all = append(all, Entry{Action: "release", By: strconv.Itoa(i), At: noon})
	}
	out := Write(delay.Outgoing{}, all...)
	require.Len(t, out.Headers, MaxEntries)
	for _, bad := range [][]byte{
		nil, []byte("ann"), all[0].Encode()[1:], Entry{"pay", "ann", "", noon}.Encode(), Entry{"cancel", "", "", noon}.Encode(),
		Entry{"cancel", "ann", strings.Repeat("x", MaxText+1), noon}.Encode(), Entry{Action: "cancel", By: "ann"}.Encode(),
	} {
		out.Headers = append(out.Headers, delay.Header{Key: []byte(delay.HeaderDelayChange), Value: bad})
	}
	require.Equal(t, all[2:], Of(out.Headers))
	require.Equal(t, all[2:], Of(append(Write(delay.Outgoing{}, all[0]).Headers, out.Headers...)))
}

func FuzzParse(f *testing.F) {
	f.Add(Entry{"cancel", "ann", "why\n", noon}.Encode())
	f.Add([]byte(`{"action":"release","by":"\ud800","at":"9999-12-31T23:59:59-10:00"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, ok := Parse(b); ok {
			again, ok := Parse(e.Encode())
			require.True(t, ok)
			require.Equal(t, e, again)
		}
	})
}
