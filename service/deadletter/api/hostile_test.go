package api

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// One record with hostile headers must not break the listing of the others.
func TestDeadLettersWithMalformedRecordHeadersAreListed(t *testing.T) {
	s := stocked()
	names := []string{
		"dlq-time", "first-failure-time", "replay-time", "original-topic", "original-partition", "original-offset", "previous-topic", "replayed-from",
		"retry-count", "replay-count", "dlq-reason", "dlq-detail", "last-error-class", "last-error-msg", "target-group",
	}
	values := []string{
		"", "\xff\xfe", "\x00", "\x1b[2J\u202e", "a/b/c", "..", "-1", "1e99", strconv.Itoa(math.MaxInt64), strconv.Itoa(math.MinInt64),
		"253402300800000", strings.Repeat("9", 40), strings.Repeat("x", 1<<16), "\x7f\xff\xff\xff\xff\xff\xff\xff", "orders/0/99999999999999999999",
	}
	log := deadletter.Log{Topic: "payments-dlq", Partition: 1}
	for _, value := range values {
		rec := delay.Record{Offset: int64(len(s.incidents)), Timestamp: math.MaxInt64, Key: []byte(value), Value: []byte(value)}
		for _, name := range names {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(name), Value: []byte(value)})
		}
		s.incidents = append(s.incidents, deadletter.NewIncident(log, &rec))
	}
	l, err := remote(t, s).List(t.Context(), deadletter.Filter{}, deadletter.Order{})
	require.NoError(t, err)
	require.Len(t, l.Incidents, len(s.incidents))
}
