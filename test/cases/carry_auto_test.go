package cases

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// shortRetention stands for a cluster's default of a week.
const shortRetention = "8000"

// createShortLived creates a source whose segments Kafka deletes promptly, once outliveRetention has set the retention.
func (w *testEnv) createShortLived(source string) {
	w.t.Helper()
	configs := testkafka.LogAppendTime()
	configs["segment.ms"] = "1000"
	w.createWith(source, 1, configs)
	w.create("dlq")
}

// outliveRetention waits until Kafka has deleted the first n records of a source, and no pending record is among the deleted.
// It then ends the deletions, so that a slow restart cannot fail the test.
func (w *testEnv) outliveRetention(source string, n int64) {
	w.t.Helper()
	topic := w.topic(source)
	admin := testkafka.Admin(w.t, w.broker)
	logStart := func() int64 {
		starts, _ := admin.ListStartOffsets(w.t.Context(), topic) // An error is retried at the next poll.
		start, _ := starts.Lookup(topic, 0)
		return start.Offset
	}
	nonePendingIsDeleted := func() bool { return testkafka.Committed(w.t, w.broker, w.name, topic)[0].Offset >= logStart() }
	testkafka.SetTopicConfig(w.t, w.broker, topic, "retention.ms", shortRetention)
	require.Eventually(w.t, func() bool { return logStart() >= n }, waitTimeout, 100*time.Millisecond, "the broker deletes nothing")
	require.Eventually(w.t, nonePendingIsDeleted, waitTimeout, 100*time.Millisecond, "pending records are only in memory")
	testkafka.SetTopicConfig(w.t, w.broker, topic, "retention.ms", "-1")
}

func TestF29TimersOutliveTheRetentionByDefault(t *testing.T) {
	t.Parallel()
	const n, delay = 20, 25_000
	w := newTestEnv(t, testkafka.Need(t))
	w.createShortLived("delay")
	p := w.start()
	w.flood(n, delay, 1)
	originals := w.all("delay")
	p.awaitPending(n, waitTimeout)
	w.outliveRetention("delay", n)
	p.stop()

	w.create("a") // Until now, no timer could be sent from memory.
	p = w.start()
	sent := w.exactly("a", n, waitTimeout, time.Second)
	require.Len(t, copies(sent), n)
	for _, r := range sent {
		require.GreaterOrEqual(t, ms(r), ms(originals[0])+delay, "early")
	}
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
	require.Equal(t, map[int32]int64{0: 0}, w.ends("dlq"))
}

func TestF29PausedRetriesOutliveTheRetentionByDefault(t *testing.T) {
	t.Parallel()
	const n = 45
	w := newTestEnv(t, testkafka.Need(t))
	w.createShortLived("retry")
	w.create("a")
	p := w.start()
	w.cli("targets", "pause", w.topic("a"), "--wait", waitTimeout.String())
	var retries []*kgo.Record
	for range n {
		retries = append(retries, w.record("retry", "", text("original-topic", w.topic("a")), text("retry-count", "1")))
	}
	w.produce(retries...)
	p.awaitPending(n, waitTimeout)
	w.outliveRetention("retry", n)
	p.stop()

	p = w.start()
	w.cli("targets", "resume", w.topic("a"), "--wait", waitTimeout.String())
	require.Len(t, copies(w.exactly("a", n, waitTimeout, time.Second)), n)
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
	require.Equal(t, map[int32]int64{0: 0}, w.ends("dlq"))
}

// One record is past the last quarter of the retention and leaves in time. The other will be carried in days.
func TestF29ProtectedSourceIsNeitherCopiedNorWarnedOf(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 1, map[string]string{"retention.ms": fmt.Sprint((7 * day).Milliseconds())})
	w.create("a", "dlq")
	p := w.start()
	w.produce(w.old("a", 6*day, 6*day+time.Hour))
	require.NotContains(t, w.cli("send", "--topic", w.topic("delay"), "--target", w.topic("a"), "--delay", "30d", "v"), "retention")
	p.awaitPending(2, waitTimeout)
	p.stop()

	p = w.start()
	require.Eventually(t, func() bool { return p.margin() > 0 }, 90*time.Second, 100*time.Millisecond, "no retention margin")
	require.False(t, p.degraded("retention"))
	require.False(t, p.degraded("carry"))
	require.Zero(t, p.metric(fmt.Sprintf("delay_scheduler_retention_at_risk_records{partition=\"0\",topic=%q}", w.topic("delay"))))
	findings := w.check()
	require.Equal(t, "pass", findings["retention"])
	require.Equal(t, "pass", findings["retention_pending"])
	require.NotContains(t, findings, "carry")
	require.NotContains(t, p.logText(t), "may be delayed by")
	require.Equal(t, map[int32]int64{0: 2}, w.ends("delay"))
	require.Less(t, offset.Version(w.committed().Metadata), 3)
}
