package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
)

func TestSendCommandAwaitsDeliveryIfCancelCameAfterDueTime(t *testing.T) {
	due := delivered(7, 0).due
	cancelled := func(seen time.Time) *sender {
		s := newTestSender(t)
		s.wrote(produce.Written{Partition: 0, Offset: 7, Timestamp: 1_700_000_000_000})
		s.allWritten = true
		watch := nameWatch{name: []byte("n"), pending: -1}
		for i, h := range []string{delay.HeaderDelayName, delay.HeaderDelayCancel, delay.HeaderDelayCancel} {
			d, ok := watch.recognise(&delay.Record{Topic: "a-delay", Offset: int64(7 + i), Key: []byte("k"), Headers: headers(h, "n")}, seen)
			require.Equal(t, i == 1, ok)
			if ok {
				s.arrived(d)
			}
		}
		r := s.result()
		require.Equal(t, &CancelledBy{Effect: EffectCancel, Position: "a-delay/0/8", Seen: seen}, r.Records[0].CancelledBy)
		require.Zero(t, r.Missing)
		require.False(t, r.Done())
		return s
	}
	require.True(t, cancelled(due.Add(-time.Millisecond)).finished(due))

	s := cancelled(due)
	require.False(t, s.finished(due))
	s.arrived(delivered(7, 0))
	require.True(t, s.finished(due))
	require.True(t, s.result().Done())
	require.Nil(t, s.result().Records[0].CancelledBy)
}

func TestSendCommandDoesNotReportCarriedRecordAsReplaced(t *testing.T) {
	watch, first := nameWatch{name: []byte("n"), pending: -1}, delay.Record{Topic: "a-delay", Offset: 7, Key: []byte("k"), Headers: headers(delay.HeaderDelayName, "n")}
	copied, cancel := first, first
	copied.Offset, copied.Headers = 8, delay.CopyOf(&first, [16]byte{}).Headers
	cancel.Offset, cancel.Headers = 9, headers(delay.HeaderDelayCancel, "n")
	for _, rec := range []*delay.Record{&first, &copied} {
		_, ended := watch.recognise(rec, time.Now())
		require.False(t, ended)
	}
	d, ended := watch.recognise(&cancel, time.Now())
	require.True(t, ended)
	require.EqualValues(t, 7, d.from.offset)
}
