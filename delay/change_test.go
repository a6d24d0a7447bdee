package delay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestDelayChangeHeaderIsStrippedFromOutgoingRecords(t *testing.T) {
	t.Parallel()
	id, rules := [16]byte{1}, delayRules()
	original := record("orders-delay", headers("x", "y", "delay-change", "old", "target-topic", "orders", "delay-ms", "1"))
	plain := delay.RescheduledCopyOf(original, id, base+5)
	changed := appendedAt(20, plain.WithChanges([]byte("first"), []byte("second")))
	c, err := delay.ReadCopy(changed)
	require.NoError(t, err)
	require.True(t, c.ChangesDue(changed))

	rec := appendedAt(30, delay.CopyOf(changed, id))
	require.Equal(t, headers("delay-change", "first", "delay-change", "second", "x", "y", "target-topic", "orders"), rec.Headers[:4])
	q, o := accept(t, rules, rec), delay.Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}
	m := delay.Pack(rec, &q, nil)
	replayed, err := delay.Replay{To: "orders"}.Make(rec)
	require.NoError(t, err)
	for _, out := range []delay.Outgoing{
		m.Forward(rules, o, "orders", nil), m.DeadLetter(rules, o, "dlq", delay.Refusal{}, base, nil), m.Pointer(o, "dlq", delay.Refusal{}, base),
		replayed, (&delay.Failure{At: base}).Retry(rec, "orders-retry"),
	} {
		requireHeader(t, out.Headers, "x", "y")
		requireNoHeader(t, out.Headers, delay.HeaderDelayChange)
	}
}
