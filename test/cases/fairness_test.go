package cases

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// bystander produces fifty records a second to a source of its own, due after one to three seconds. Their lateness
// shows whether other load disturbs them.
type bystander struct {
	w    *testEnv
	stop func() int
}

func (w *testEnv) bystander(source string, partition int32, target string) *bystander {
	return &bystander{w, w.steady(20*time.Millisecond, func(i int) *kgo.Record {
		r := w.delayed(target, i, 1000, 1000+rand.Int64N(2000), partition)
		r.Topic = w.topic(source)
		return r
	})}
}

// ended stops producing, waits for the last record, and checks that each arrived once.
func (b *bystander) ended(target string) []*kgo.Record {
	b.w.t.Helper()
	return b.w.complete(target, b.stop(), waitTimeout)
}

// between returns the records that were due between from and to.
func between(t *testing.T, recs []*kgo.Record, from, to time.Time) (some []*kgo.Record) {
	t.Helper()
	for _, r := range recs {
		if due := number(t, header(r, "delay-due")); due >= from.UnixMilli() && due < to.UnixMilli() {
			some = append(some, r)
		}
	}
	return some
}

// undisturbed checks that records due between from and to were no later than earlier ones, apart from an allowance for
// the shared CPU.
func undisturbed(t *testing.T, recs []*kgo.Record, from, to time.Time) {
	t.Helper()
	quiet, during := late(t, between(t, recs, from.Add(-time.Hour), from)), late(t, between(t, recs, from, to))
	t.Logf("before: %v; meanwhile: %v", quiet, during)
	require.Greater(t, len(quiet), 50)
	require.Greater(t, len(during), 50, "it was over too soon")
	require.Less(t, during.at(99), max(3*quiet.at(99), slack), "the others were held up")
}

// One source fills the budget with delays of days. Another source must still get the memory that it needs.
func TestTopicWithHugeBacklogLeavesMemoryForOtherTopics(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("flood-delay", 4, testkafka.LogAppendTime())
	w.create("calm-delay", "flood-dlq", "calm-dlq", "a", "b")
	p := w.start(w.static("one"), memory(smallBudget, smallInFlight))
	calm := w.bystander("calm-delay", 0, "b")
	w.arrivedOf("b", waitTimeout, 150)
	// This many pending records fit in calm-delay's share of memory, which is a tenth of the budget.
	const held = 2000
	began := time.Now()
	soon := began.Add(scaled(30*time.Second, 5*time.Minute))
	w.stream(held, func(i int) *kgo.Record {
		r := w.record("calm-delay", "a", text("deliver-at", millis(soon.Add(time.Duration(rand.Int64N(int64(3*time.Second)))))))
		r.Value = sized(i, 1000)
		return r
	})
	n := many(50_000, 1_000_000)
	w.stream(n, func(i int) *kgo.Record {
		r := w.delayed("a", i, 1024, time.Hour.Milliseconds()+rand.Int64N((23*time.Hour).Milliseconds()), int32(i%4))
		r.Topic = w.topic("flood-delay")
		return r
	})
	p.awaitRead("flood-delay", scaled(waitTimeout, 4*time.Minute))
	p.awaitRead("calm-delay", waitTimeout)
	require.True(t, time.Now().Before(soon), "the flood took longer than there was to see")
	require.Positive(t, p.far("flood-delay"), "the flood fits into the budget")
	require.Zero(t, p.far("calm-delay"), "the flood has taken the other source's share")
	w.arrived("a", held, time.Until(soon)+waitTimeout)
	over := time.Now()
	undisturbed(t, calm.ended("b"), began, over)
	recs := w.complete("a", held, waitTimeout)
	t.Logf("what the other source had pending: %v", late(t, recs))
	require.Less(t, late(t, recs).at(99), int64(slack), "held up by the flood")
	p.awaitPending(n, waitTimeout)
	p.staysWithin(smallBudget, smallInFlight, 5)
}

// A burst in one partition and for one target does not delay another partition and target.
func TestBurstOfDueRecordsDelaysNoOtherPartition(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 2, testkafka.LogAppendTime())
	w.create("burst", "calm", "dlq")
	w.start(w.static("one"), memory(smallBudget, smallInFlight))
	calm := w.bystander("delay", 1, "calm")
	w.arrivedOf("calm", waitTimeout, 150)
	due := time.Now().Add(5 * time.Second)
	n := many(60_000, 500_000)
	w.stream(n, func(i int) *kgo.Record {
		r := w.record("delay", "burst", text("deliver-at", millis(due)))
		r.Value = sized(i, 1000)
		return r
	})
	burst := late(t, w.complete("burst", n, waitTimeout))
	over := due.Add(time.Duration(burst.at(100)) * time.Millisecond)
	meanwhile := between(t, calm.ended("calm"), due, over)
	t.Logf("the burst: %v; meanwhile: %v", burst, late(t, meanwhile))
	require.Greater(t, len(meanwhile), 10, "it was over too soon")
	// Compare arrival order, not lateness, which a busy machine distorts. A record blocked by the burst would arrive after it.
	behind := count(meanwhile, func(r *kgo.Record) bool { return r.Timestamp.After(over) })
	require.Less(t, behind, len(meanwhile)/2, "of %d that were due meanwhile", len(meanwhile))
}
