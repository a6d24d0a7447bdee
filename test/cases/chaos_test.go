package cases

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// In these tests, consumers built on package retry handle orders that fail temporarily or permanently, while processes
// are killed or restarted. `make chaos-kills` runs them at a larger size.

// waitTimeout bounds every wait for a condition. It is generous, for a busy machine.
const waitTimeout = 2 * time.Minute

// Consumers and schedulers are killed after a number of attempts, not after a time, so that each kill interrupts work
// however slow the machine is.
func TestChaosRetryLimitHoldsDespiteKills(t *testing.T) {
	t.Parallel()
	rnd := seeded(t)
	s := newShop(t, 4, 200*kills)
	scheduler := s.schedule()
	billing := []*process{s.consume("billing", "one"), s.consume("billing", "two")}
	consumers, schedulers := kills, kills
	for _, moment := range moments(rnd, 2*kills, len(s.orders)) {
		s.await("billing", moment)
		if rnd.IntN(consumers+schedulers) < schedulers {
			schedulers--
			scheduler.kill()
			scheduler = s.schedule()
			continue
		}
		consumers--
		i := rnd.IntN(len(billing))
		billing[i].kill()
		billing[i] = s.consume("billing", []string{"one", "two"}[i])
	}
	s.settles("billing")
	t.Logf("%d consumers and %d schedulers were killed; %s", kills, kills, s.verdict("billing"))
}

// One group fails on records that another handles successfully. Only the failing group gets the retries.
func TestChaosRetriesReachOnlyTheFailingGroup(t *testing.T) {
	t.Parallel()
	s := newShop(t, 2, 400)
	s.schedule()
	s.consume("billing", "one")
	s.consume("stock", "one", "-well")
	s.settles("billing")
	t.Logf("the group that fails: %s", s.verdict("billing"))

	// Undecodable records reach no handler.
	decodable := 0
	for n := range s.orders {
		if scenarioOf(n).reason != "DESERIALIZE_FAILED" {
			decodable++
		}
	}
	s.await("stock", decodable)
	require.Empty(t, testkafka.ReadAll(t, s.broker, s.redelivery("stock"), 1, time.Second), "it got a retry")
	notes := s.notes("stock")
	require.Len(t, notes, decodable, "it saw copies")
	t.Logf("the other: %d orders, each once", len(notes))
}

// Three consumers are replaced one after the other, as in a rolling update.
func TestChaosRollingRestartLosesNothing(t *testing.T) {
	t.Parallel()
	s := newShop(t, 6, 1500)
	s.schedule()
	var old []*process
	for range 3 {
		old = append(old, s.consume("billing", ""))
	}
	for i, p := range old {
		s.await("billing", (i+1)*len(s.orders)/5)
		s.consume("billing", "")
		p.stop()
	}
	s.settles("billing")
	t.Logf("three consumers were replaced; %s", s.verdict("billing"))
}

// All records fail at the same moment, as when a provider goes down. Jitter must spread their retries.
func TestChaosJitterSpreadsRetries(t *testing.T) {
	t.Parallel()
	const interval, slots = 5 * time.Second, 20
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "dlq")
	w.createWith("retry", 6, testkafka.LogAppendTime())
	w.start(fmt.Sprintf("sources:\n  - topics: [%s]\n    retry: {initial: %s, jitter: 1}", w.topic("retry"), interval))
	failed := make([]*kgo.Record, failures)
	for i := range failed {
		failed[i] = w.record("retry", "a", text("retry-count", "1"), text("original-topic", w.topic("a")),
			text("original-partition", fmt.Sprint(i%6)), text("original-offset", fmt.Sprint(i/6)))
		failed[i].Key = fmt.Appendf(nil, "order-%d", i)
	}
	failed = w.produce(failed...)
	first := slices.MinFunc(w.arrived("retry", failures, waitTimeout), func(a, b *kgo.Record) int { return cmp.Compare(ms(a), ms(b)) })

	var due, came [2 * slots]int
	slot := func(at int64) int {
		return min(int((at-ms(first)-interval.Milliseconds())*slots/interval.Milliseconds()), 2*slots-1)
	}
	for _, r := range w.arrived("a", len(failed), waitTimeout) {
		at := number(t, header(r, "delay-due"))
		require.GreaterOrEqual(t, ms(r), at, "early")
		due[slot(at)]++
		came[slot(ms(r))]++
	}
	t.Logf("%d failures at once, and when they came back:\n%s", failures, histogram(came[:], interval, interval/slots))
	// An even spread puts a twentieth of the retries in each time slot. Allow twice that, because the failed records were
	// not all written at one instant.
	require.Less(t, slices.Max(due[:]), 2*failures/slots)
}

// histogram renders one line for each slot, up to the last non-empty one.
func histogram(slots []int, from, width time.Duration) string {
	var b strings.Builder
	most, sum := slices.Max(slots), 0
	for i, n := range slots {
		sum += n
		fmt.Fprintf(&b, "%6.2f s %6d %s\n", (from + time.Duration(i)*width).Seconds(), n, strings.Repeat("#", n*50/most))
		if rest := slots[i+1:]; len(rest) == 0 || slices.Max(rest) == 0 {
			break
		}
	}
	return b.String()
}

// seeded returns a random generator with the test's seed, so that a run can be repeated.
func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed := testseed.Get(t)
	return rand.New(rand.NewPCG(seed, 0))
}

// moments returns n random numbers below most, in ascending order.
func moments(rnd *rand.Rand, n, most int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = rnd.IntN(most)
	}
	slices.Sort(all)
	return all
}
