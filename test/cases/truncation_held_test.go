package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// produceCopy writes the copy that carry would make of a record in the log.
func (w *testEnv) produceCopy(r *kgo.Record, copyOf func(*delay.Record, [16]byte) delay.Outgoing) *kgo.Record {
	w.t.Helper()
	topics, err := testkafka.Admin(w.t, w.broker).ListTopics(w.t.Context(), r.Topic)
	require.NoError(w.t, err)
	original := delay.Record{Topic: r.Topic, Offset: r.Offset, Timestamp: ms(r), AppendTime: true, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		original.Headers = append(original.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
	}
	copied := &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value}
	for _, h := range copyOf(&original, topics[r.Topic].ID).Headers {
		copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	return w.produce(copied)[0]
}

// sendHeld waits until n records are held, and sends them. The command sees a hold only once it is committed.
func (d *deployment) sendHeld(p *process, n int) {
	d.t.Helper()
	p.awaitHeld()
	p.awaitPending(n, waitTimeout)
	require.Eventually(d.t, func() bool {
		d.says("offsets", "accept", "--overdue", "send", "--yes")
		return !p.degraded("held")
	}, waitTimeout, 100*time.Millisecond)
}

func TestTruncationAfterDecisionHoldsOnlyThePendingCopy(t *testing.T) {
	t.Parallel()
	cluster := testkafka.Start(t)
	running := map[*deployment]*process{}
	ends := map[string]int64{}
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		w := newTestEnv(t, cluster)
		w.create("delay", "a", "dlq")
		d := &deployment{testEnv: w, delivery: delivery, group: w.name}
		w.produce(w.later("a", 0), w.later("a", day.Milliseconds()))
		originals := w.all("delay")
		notDue := w.produceCopy(originals[1], delay.HeldCopyOf)
		w.produceCopy(originals[0], delay.HeldCopyOf)
		w.deleteBelow(2)

		p := d.run(2)
		d.sendHeld(p, 2)
		w.produce(w.later("a", 0)) // The next hold then has another range, and needs its own decision.
		w.arrived("a", 2, waitTimeout)
		carried := w.produceCopy(notDue, delay.CopyOf)
		w.awaitCommit(0, carried.Offset)
		ends[carried.Topic] = carried.Offset
		running[d] = p
	}

	cluster.TruncateLogs(ends)

	for d, p := range running {
		d.sendHeld(p, 1)
		require.Eventually(t, func() bool { // The command sees the decision only once it is committed.
			return d.command("pending", "release", "--source", d.topic("delay"), "--yes").Run() == nil
		}, waitTimeout, 100*time.Millisecond)
		p.awaitPending(0, waitTimeout)
		d.exactly("a", 3, waitTimeout, time.Second)
	}
}
