package delay_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func appendedAt(offset int64, out delay.Outgoing) *delay.Record {
	return &delay.Record{Topic: out.Topic, Partition: 3, Offset: offset, Timestamp: base + offset, Key: out.Key, Value: out.Value, Headers: out.Headers}
}

func TestRescheduledRecordIsForwardedLikeOriginalAtNewTime(t *testing.T) {
	const due = base + 5
	later := strconv.FormatInt(base+3_600_000, 10)
	for _, timing := range [][]string{
		nil,
		{"delay-ms", "60000"},
		{"deliver-at", later},
		{"next-retry-time", later, "delay-ms", "1"},
		{"retry_topic-backoff-timestamp", be64(base + 60_000)},
	} {
		rules := retryRules()
		original := record("orders-retry", headers(append(timing, "retry-attempt", "4", "retry-excused", "2", "target-group", "g", "delay-name", "n", "x", "y")...))
		original.Key, original.Value = []byte("k"), []byte("v")
		forward := func(rec *delay.Record, q delay.Request) delay.Outgoing {
			return delay.Pack(rec, &q, nil).Forward(rules, delay.Origin{Topic: rec.Topic, Partition: 3, Offset: rec.Offset, Due: due}, q.Target, nil)
		}
		want := forward(original, accept(t, rules, original))

		carried := appendedAt(20, delay.CopyOf(original, [16]byte{1}))
		postponed := appendedAt(30, delay.RescheduledCopyOf(carried, [16]byte{1}, due+1000))
		released := appendedAt(40, delay.RescheduledCopyOf(postponed, [16]byte{1}, due))
		require.False(t, delay.IsRescheduled(original) || delay.IsRescheduled(carried))
		for of, rec := range map[int64]*delay.Record{
			17: appendedAt(20, delay.RescheduledCopyOf(original, [16]byte{1}, due)), 30: released, 40: appendedAt(50, delay.CopyOf(released, [16]byte{1})),
		} {
			c, err := delay.ReadCopy(rec)
			require.NoError(t, err)
			require.Equal(t, delay.Copy{TopicID: [16]byte{1}, Partition: 3, Of: of, First: 17, Timestamp: base}, c)
			require.True(t, delay.IsRescheduled(rec))
			require.Equal(t, of != 40, c.ChangesDue(rec))
			q := accept(t, rules, rec)
			require.Equal(t, due, q.Due, timing)
			require.EqualValues(t, 2, q.Excused)
			require.Equal(t, want, forward(rec, q))
		}
	}
}

func TestRecordRescheduledBeyondMaxDelayIsRefused(t *testing.T) {
	original := record("orders-delay", headers("target-topic", "orders", "delay-ms", "1"))
	last := base + maxDelay.Milliseconds()
	accept(t, delayRules(), appendedAt(1000, delay.RescheduledCopyOf(original, [16]byte{}, last)))
	ref := refuse(t, delayRules(), appendedAt(1000, delay.RescheduledCopyOf(original, [16]byte{}, last+1)))
	require.Equal(t, delay.ReasonDelayOutOfRange, ref.Reason)
}

func TestRequestForCopyVerdictsAlsoParsesAsCancelRecord(t *testing.T) {
	request := appendedAt(1, delay.VerdictRequest("orders-delay"))
	require.True(t, delay.IsVerdictRequest(request))
	require.Equal(t, delay.Cancels, delay.EffectOf(request).Kind)
	request.Key = []byte("other")
	require.False(t, delay.IsVerdictRequest(request))
}
