package cases

import (
	"cmp"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// delayed builds a record for the delay topic, with a numbered value of the given size.
func (w *testEnv) delayed(target string, number, size int, wait int64, partition int32) *kgo.Record {
	r := w.later(target, wait)
	r.Value, r.Partition = sized(number, size), partition
	return r
}

// Records with delays of days far exceed the memory budget. They are all read, also after a restart, and a short delay
// behind them is still on time.
func TestF41LargeBacklogStaysInBudget(t *testing.T) {
	t.Parallel()
	const partitions = 6
	n, budget, inFlight := 250_000, smallBudget, smallInFlight
	if long {
		n, budget, inFlight = 2_000_000, 256, 32
	}
	reading := scaled(waitTimeout, 10*time.Minute)
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", partitions, testkafka.LogAppendTime())
	w.create("a", "short", "dlq")
	settings := []string{w.static("one"), memory(budget, inFlight)}
	p := w.start(settings...)
	stop := w.steady(100*time.Millisecond, func(i int) *kgo.Record {
		return w.delayed("short", i, 100, scaled(2*time.Second, 5*time.Second).Milliseconds(), int32(i%partitions))
	})
	loading := span{from: time.Now().UnixMilli()}
	w.stream(n, func(i int) *kgo.Record {
		return w.delayed("a", i, 1024, time.Hour.Milliseconds()+rand.Int64N((23*time.Hour).Milliseconds()), int32(i%partitions))
	})
	p.awaitRead("delay", reading)
	loading.to = time.Now().UnixMilli()
	busy := []span{loading}
	for range 2 {
		w.awaitShort(p)
		p.staysWithin(budget, inFlight, partitions)
		require.Greater(t, p.far("delay"), n/2, "most of this does not fit into the budget")
		crash := time.Now().UnixMilli()
		down := span{from: crash - 1000} // records due just before the crash may not have been sent
		p.kill()
		p = w.start(settings...)
		p.awaitRead("delay", reading)
		down.to = time.Now().UnixMilli()
		busy = append(busy, down)
		t.Logf("read again after %d ms", down.to-crash)
	}
	w.awaitShort(p)
	sent := stop()
	p.awaitPending(n, waitTimeout)
	p.staysWithin(budget, inFlight, partitions)
	require.Empty(t, p.status().Health.Degraded)

	recs := w.complete("short", sent, waitTimeout)
	require.Len(t, copies(recs), sent, "lost")
	all, quiet := late(t, recs), late(t, recs, busy...)
	t.Logf("in all: %v; while nothing was read: %v", all, quiet)
	require.Less(t, quiet.at(100), int64(slack))
	longest := slices.MaxFunc(busy, func(a, b span) int { return cmp.Compare(a.to-a.from, b.to-b.from) })
	require.Less(t, all.at(100), longest.to-longest.from+slack, "behind what was read again")
	w.requireCount("a", 0) // any record there would be early
}

// awaitShort waits until twenty more records have fallen due and been sent.
func (w *testEnv) awaitShort(p *process) {
	w.t.Helper()
	forwarded := "delay_scheduler_forwarded_records_total"
	before := p.metric(forwarded)
	require.Eventually(w.t, func() bool { return p.metric(forwarded) >= before+20 }, waitTimeout, 100*time.Millisecond, "short delays are not sent")
}

// A record larger than its partition's share of the budget is delivered, and delays no other record.
func TestRecordLargerThanMemoryShareIsDelivered(t *testing.T) {
	t.Parallel()
	const partitions, large, small = 4, 24, 4000
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", partitions, testkafka.LogAppendTime())
	w.create("large", "small", "dlq")
	p := w.start(w.static("one"), memory(8, 4))
	w.stream(large+small, func(i int) *kgo.Record {
		wait := 3000 + rand.Int64N(4000)
		if step := small / large; i%(step+1) == step {
			return w.delayed("large", i, 900_000, wait, int32(i/(step+1)%partitions))
		}
		return w.delayed("small", i, 100, wait, int32(i%partitions))
	})
	all := large + small
	require.Eventually(t, func() bool { return int(p.metric("delay_scheduler_forwarded_records_total")) == all }, waitTimeout, 50*time.Millisecond,
		"%v of %d were sent", lazy(func() any { return p.metric("delay_scheduler_forwarded_records_total") }), all)
	for suffix, want := range map[string]int{"large": large, "small": small} {
		recs := w.complete(suffix, want, waitTimeout)
		for _, r := range recs {
			numbered(t, r)
		}
		l := late(t, recs)
		t.Logf("%s: %v", suffix, l)
		if suffix == "small" {
			require.Less(t, l.at(99), int64(slack), "a large record delays the small ones")
		} else {
			require.Less(t, l.at(100), int64(2*slack), "a large record waits for memory")
		}
	}
	p.awaitPending(0, waitTimeout)
}

var leastLine = regexp.MustCompile(`memory\.budget[^\n]*at least ([0-9]+[KMG]iB)`)

func TestTooSmallMemoryBudgetIsRejected(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	tiny := "memory:\n  budget: 1MiB\n  max_in_flight: 256KiB"
	p := w.startUnready(tiny)
	select {
	case <-p.Done():
		require.Error(t, p.Wait(), "the exit code")
	case <-time.After(waitTimeout):
		require.Fail(t, "it runs", "with %s", tiny)
	}
	found := leastLine.FindStringSubmatch(p.logText(t))
	require.NotNil(t, found, p.logText(t))
	w.start("memory:\n  budget: " + found[1] + "\n  max_in_flight: 256KiB")
	w.flood(1000, 0, 1000)
	w.exactly("a", 1000, waitTimeout, time.Second)
}
