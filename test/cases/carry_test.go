package cases

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
)

// These tests do not depend on when Kafka deletes records: each record is backdated, or its payload is in memory. The
// records stay pending because their target topic does not exist.

// carried returns the configuration of the delay topic with carry on. more has further keys of the source.
func (w *testEnv) carried(more string) string {
	return fmt.Sprintf("sources:\n  - {topics: [%s], carry: true, %s}", w.topic("delay"), more)
}

// setRetention sets the delay topic's retention.ms. -1 ms is unlimited.
func (w *testEnv) setRetention(d time.Duration) {
	w.t.Helper()
	testkafka.SetTopicConfig(w.t, w.broker, w.topic("delay"), "retention.ms", strconv.FormatInt(d.Milliseconds(), 10))
}

// deleteBelow deletes the delay topic's records below an offset, as retention would later.
func (w *testEnv) deleteBelow(at int64) {
	w.t.Helper()
	before := kadm.Offsets{}
	before.Add(kadm.Offset{Topic: w.topic("delay"), At: at})
	deleted, err := testkafka.Admin(w.t, w.broker).DeleteRecords(w.t.Context(), before)
	require.NoError(w.t, err)
	require.NoError(w.t, deleted.Error())
}

func TestPendingRecordsOutliveTopicRetention(t *testing.T) {
	t.Parallel()
	const n, delay = 200, 18_000
	w := newTestEnv(t, testkafka.Need(t))
	configs := testkafka.LogAppendTime()
	configs["segment.ms"] = "1000"
	w.createWith("delay", 1, configs)
	w.create("dlq")
	w.flood(n, delay, 1)
	originals := w.all("delay")
	p := w.start(w.carried(""))
	p.awaitPending(n, waitTimeout)

	admin := testkafka.Admin(t, w.broker)
	logStart := func() int64 {
		starts, _ := admin.ListStartOffsets(t.Context(), w.topic("delay")) // An error is retried at the next poll.
		start, _ := starts.Lookup(w.topic("delay"), 0)
		return start.Offset
	}
	w.setRetention(12 * time.Second)
	require.Eventually(t, func() bool { return logStart() >= n && w.committed().At >= logStart() }, waitTimeout, 100*time.Millisecond)
	w.setRetention(-time.Millisecond)
	require.Eventually(t, func() bool { return w.committed().At >= max(logStart(), n) }, waitTimeout, 100*time.Millisecond)
	p.kill()
	w.create("a")
	p = w.start(w.carried(""))

	for i, r := range w.exactly("a", n, waitTimeout, time.Second) {
		o := originals[i]
		require.Equal(t, fmt.Sprintf("%s/0/%d/%d", o.Topic, o.Offset, ms(o)), header(r, "delay-id"))
		require.Equal(t, ms(o)+delay, number(t, header(r, "delay-due")))
		require.GreaterOrEqual(t, ms(r), ms(o)+delay, "early")
		require.Empty(t, header(r, "delay-carry"))
	}
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
}

func TestRecordsOutliveRetentionWhenMemoryIsFull(t *testing.T) {
	t.Parallel()
	const n = 260_000 // The smallest budget indexes about 200,000 named records.
	w := newTestEnv(t, testkafka.Need(t))
	w.createForOld()
	w.stream(n, func(i int) *kgo.Record {
		r := w.old("a", 3*day, 30*day)
		r.Key, r.Headers = []byte("k"), append(r.Headers, text("delay-name", strconv.Itoa(i)))
		return r
	})
	p := w.start(w.carried(""), "memory: {budget: 8MiB, max_in_flight: 4MiB}")
	p.awaitDegraded("budget", true)
	w.setRetention(5 * day)
	w.awaitCommit(0, n)
	w.deleteBelow(n)
	p.kill()

	p = w.start(w.carried(""))
	p.awaitPending(n, waitTimeout)
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
	require.Equal(t, map[int32]int64{0: 0}, w.ends("a"))
}

func TestCarryKeepsRecordsThatAwaitOffsetsAccept(t *testing.T) {
	t.Parallel()
	const n = 100
	w := newTestEnv(t, testkafka.Need(t))
	w.createForOld()
	w.stream(n, func(int) *kgo.Record { return w.old("a", 12*day, time.Hour) })
	w.setRetention(20 * day)
	p := w.start(w.carried(""))
	w.awaitCommit(0, n)
	w.deleteBelow(n)
	p.kill()

	p = w.start(w.carried(""))
	p.awaitPending(n, waitTimeout)
	require.True(t, p.degraded("held"))
	require.Contains(t, w.cli("pending", "stats"), "100 held")
	require.Equal(t, map[int32]int64{0: 0}, w.ends("a"))
	w.cli("offsets", "accept", "--overdue", "send", "--yes")
	w.awaitCommit(0, 2*n)
	require.Len(t, copies(w.complete("a", n, waitTimeout)), n)
}

func TestRecordsAwaitingDLQOutliveRetention(t *testing.T) {
	t.Parallel()
	const n = 20
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 1, map[string]string{"retention.ms": "1200000"})
	p := w.start(w.carried(""))
	w.stream(n, func(i int) *kgo.Record {
		r := w.record("delay", "a", text("delay-ms", "soon"))
		r.Value, r.Timestamp = []byte(strconv.Itoa(i)), time.Now().Add(-15*time.Minute)
		return r
	})
	require.Eventually(t, func() bool { o, _ := w.committedSoFar(); return o.At >= n }, waitTimeout, 100*time.Millisecond)
	w.deleteBelow(n)
	p.kill()

	w.create("dlq")
	w.start(w.carried(""))
	w.arrived("dlq", n, waitTimeout)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(w.values("dlq")))), n)
}

func TestCarryContinuesAfterDelaySettingChanges(t *testing.T) {
	t.Parallel()
	const n = 100
	w := newTestEnv(t, testkafka.Need(t))
	w.createForOld()
	start := func(delay string) *process { return w.start(w.carried("delay: "+delay), "delivery: exactly-once") }
	delivered := w.record("delay", "a")
	delivered.Timestamp = time.Now().Add(-4 * day)
	w.produce(w.old("a", 4*day, 30*day), delivered)
	p := start("1s")
	w.arrived("a", 1, waitTimeout)
	p.awaitPending(1, waitTimeout)
	require.Eventually(t, func() bool { o, _ := w.committedSoFar(); return strings.HasPrefix(o.Metadata, "ds3") }, waitTimeout, 100*time.Millisecond)
	p.stop()
	last := w.committed()
	w.commit(last.At, testcommit.AsPredicted(t, last.Metadata)) // The delay setting matters only to the commits of earlier releases.
	w.stream(n, func(int) *kgo.Record { return w.old("a", 4*day, time.Hour) })
	w.setRetention(5 * day)

	p = start("2s")
	p.awaitDegraded("rules_changed", true)
	left := fmt.Sprintf("delay_scheduler_uncarried_seconds_left{partition=\"0\",topic=%q}", w.topic("delay"))
	require.Eventually(t, func() bool { return w.ends("delay")[0] == 2*n+3 && p.metric(left) > 0 }, waitTimeout, 100*time.Millisecond)
	require.InEpsilon(t, day.Seconds(), p.metric(left), 0.05)
	p.stop()
	w.deleteBelow(n + 2)

	start("1s").awaitPending(1, waitTimeout)
	require.Len(t, copies(testkafka.ReadOn(t, w.broker, w.topic("a"), n+1, waitTimeout, time.Second, readCommitted)), n+1)
}

func TestCarryRestoresDeletedRecordsFromMemory(t *testing.T) {
	t.Parallel()
	const n = 20_000
	w := newTestEnv(t, testkafka.Need(t))
	w.createForOld()
	w.setRetention(14 * day)
	w.stream(n, func(int) *kgo.Record { return w.old("a", 3*day, 30*day) })
	p := w.start(w.carried(""))
	p.awaitPending(n, waitTimeout)
	w.deleteBelow(n) // Kafka deletes the records before the scheduler can carry them.
	w.setRetention(day)
	w.awaitCommit(0, n)
	p.stop()

	p = w.start(w.carried(""))
	p.awaitPending(n, waitTimeout)
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
}
