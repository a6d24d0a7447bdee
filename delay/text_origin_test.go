package delay_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func originLetter(prefix, partition, offset string) *delay.Record {
	rec := record("orders-dlq", headers(prefix+"topic", "orders", prefix+"partition", partition, prefix+"offset", offset))
	rec.Value = []byte("v")
	return rec
}

func TestF130OriginalPositionIsReadAsTextOrBinary(t *testing.T) {
	for name, c := range map[string]struct {
		partition, offset string
		wantPartition     int32
		wantOffset        int64
	}{
		"text":                           {"3", "1234", 3, 1234},
		"zeros":                          {"0", "0", 0, 0},
		"text of the binary lengths":     {"1000", "12345678", 1000, 12345678},
		"text of over 8 bytes":           {"12", "9876543210", 12, 9876543210},
		"quoted text":                    {`"3"`, `"1234"`, 3, 1234},
		"binary that ends in digits":     {be32(51), be64(825373492), 51, 825373492},
		"short binary offset, digits":    {be32(3), be32(825373492), 3, 825373492},
		"short binary partition, digits": {"\x33", be64(7), 51, 7},
	} {
		for _, prefix := range []string{"x-original-", "kafka_original-", "kafka_dlt-original-"} {
			t.Run(prefix+name, func(t *testing.T) {
				rec := originLetter(prefix, c.partition, c.offset)
				require.Equal(t, delay.Position{Topic: "orders", Partition: c.wantPartition, Offset: c.wantOffset}, delay.ReadLetter(rec).Born)

				replayed, err := delay.Replay{To: "orders"}.Make(rec)
				require.NoError(t, err)
				requireHeader(t, replayed.Headers, "original-partition", fmt.Sprint(c.wantPartition))
				requireHeader(t, replayed.Headers, "original-offset", fmt.Sprint(c.wantOffset))
			})
		}
	}
}

func TestOriginalPositionInOtherTextIsUnknown(t *testing.T) {
	for _, text := range []string{"-1", "null", "None", ""} {
		born := delay.ReadLetter(originLetter("x-original-", "3", text)).Born
		require.Equal(t, delay.Position{Topic: "orders", Partition: -1, Offset: -1}, born, text)
	}
}

func TestOnlyPositionHeadersOfSpringMayBeText(t *testing.T) {
	for name, want := range map[string]bool{
		"x-original-partition": false, "x-original-offset": false, "retry_topic-attempts": true, "retry_topic-backoff-timestamp": true,
	} {
		_, isBinary := delay.NumberIn(headers(name, "3")[0])
		require.Equal(t, want, isBinary, name)
	}
}
