package scheduler

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// dueAgo returns the headers of a record for the target a that is overdue when it is written. An empty name is left out.
func dueAgo(name string, ago time.Duration) []delay.Header {
	headers := []delay.Header{header("target-topic", "a"), header("deliver-at", strconv.FormatInt(time.Now().Add(-ago).UnixMilli(), 10))}
	if name == "" {
		return headers
	}
	return append(headers, header("delay-name", name))
}

func TestRecordReadDuringTheSearchIsSortedInAmongThoseSetAside(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.source.DueOrder = true
		w.searching()
		w.in2003()
		closing := w.topic.addNamed("close", "a", 30*time.Second)
		w.after(time.Minute)
		w.start()
		w.after(5 * time.Second)
		reminder := w.topic.logEnd()
		w.topic.put(dueAgo("remind", time.Minute)...)
		w.after(time.Second)
		w.search()
		w.after(time.Second)
		require.Equal(t, []int64{reminder, closing}, w.offsets())
	})
}

// A strict lane finds a refetched payload's record by a binary search, so every way into the lane must keep it sorted.
func TestRecordsMovedBetweenStrictLanesKeepTheirPayloads(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 20) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			withHarness(t, func(t *testing.T, w *harness) {
				w.drawThresholds(seed)
				w.source.DueOrder = true
				w.exactlyOnce = r.IntN(2) == 0
				w.limit = oneOf[int64](r, 256<<10, 512<<10, 1<<20)
				w.topic.keys = 50
				w.topic.recall.wait = time.Duration(r.IntN(300)) * time.Millisecond
				if seed%3 > 0 {
					w.searching()
				}
				w.in2003()
				limits := w.limits()
				produce := func(n int) {
					for range n {
						name := oneOf(r, "", strconv.FormatInt(w.topic.logEnd(), 10), strconv.FormatInt(w.topic.logEnd(), 10))
						headers := dueAgo(name, time.Duration(r.IntN(60_000))*time.Millisecond)
						w.topic.put(append(headers, header("padding", strings.Repeat("x", r.IntN(4000))))...)
					}
				}
				produce(1000)
				w.after(time.Minute)
				w.start()
				w.after(3 * time.Second)
				for i := range 40 {
					produce(r.IntN(100))
					switch r.IntN(8) {
					case 0:
						limits.set("a", oneOf(r, Limit{Paused: true}, Limit{Rate: 300}, Limit{}))
					case 1:
						w.isolate(oneOf(r, nil, []delay.Part{{Index: 1, Of: 3}})...)
					}
					if i == 10 {
						w.search()
					}
					w.after(time.Duration(r.IntN(300)) * time.Millisecond)
				}
				w.allWell()
				limits.set("a", Limit{})
				w.after(5 * time.Minute)
				w.requireIntact()
				w.once(int(w.topic.logEnd()))
			})
		})
	}
}

func TestUnnamedRecordDoesNotExpireBehindOneThatWaitsForTheSearch(t *testing.T) {
	for _, left := range []time.Duration{8 * time.Second, setAsideAfter / 2} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.searching()
			w.in2003()
			named := w.topic.addNamed("no expiry", "a", time.Second)
			unnamed := w.topic.addExpiring(2*time.Second, time.Minute+left)
			w.after(time.Minute)
			w.start()
			w.after(10 * time.Second)
			require.Contains(t, w.sentTo("a"), unnamed, left)
			require.NotContains(t, w.sentTo("a"), named)
		})
	}
}

func TestRecordSetAsideDoesNotOvertakeAnUnnamedOne(t *testing.T) {
	for _, tc := range []struct {
		budget  int64
		resumed Limit
	}{{256 << 10, Limit{}}, {256 << 10, Limit{Rate: 500}}, {64 << 20, Limit{}}, {64 << 20, Limit{Rate: 500}}} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.source.DueOrder = true
			w.limit = tc.budget
			w.topic.recall.wait = 50 * time.Millisecond
			w.searching()
			limits := w.limits()
			limits.set("a", Limit{Paused: true})
			const orders = 1500
			w.topic.addNamed("first", "a", 0)
			reminders := map[int64]int64{}
			for i := range orders {
				wait := time.Second + 2*time.Duration(i)*time.Millisecond
				reminder := w.topic.add("a", wait)
				reminders[w.topic.addNamed(strconv.Itoa(i), "a", wait+time.Millisecond)] = reminder
			}
			w.after(time.Minute)
			w.start()
			w.after(5 * time.Second)
			w.search()
			w.after(5 * time.Second)
			limits.set("a", tc.resumed)
			w.after(time.Minute)
			w.once(2*orders + 1)
			sent := map[int64]bool{}
			for _, at := range w.offsets() {
				reminder, closes := reminders[at]
				require.True(t, !closes || sent[reminder], "offset %d left before its reminder, with %+v", at, tc)
				sent[at] = true
			}
		})
	}
}

func TestNamedRecordsKeepTheirOrderIfTheirPartitionFailsDuringTheSearch(t *testing.T) {
	for _, dueOrder := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.source.DueOrder = dueOrder
			w.topic.keys = 1
			w.out.capacity = 1
			w.out.ack = 100 * time.Millisecond
			w.searching()
			first := w.topic.addNamed("first", "a", time.Second)
			second := w.topic.addNamed("second", "a", time.Second)
			third := w.topic.addNamed("third", "a", 63*time.Second)
			w.after(time.Minute)
			w.start()
			w.after(2 * time.Second)
			w.isolate(delay.Part{Index: 0, Of: 1})
			w.after(3 * time.Second)
			w.search()
			w.after(2 * time.Second)
			w.isolate()
			w.after(2 * time.Second)
			require.Equal(t, []int64{first, second, third}, w.offsets())
		})
	}
}

func TestNamedRecordIsOvertakenOnlyAfterItHasWaited(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.source.DueOrder = true
		w.searching()
		old := w.topic.addNamed("old", "a", time.Second)
		named := w.topic.addNamed("new", "a", 65*time.Second)
		unnamed := w.topic.add("a", 65*time.Second)
		w.after(time.Minute)
		w.start()
		w.after(5*time.Second + setAsideAfter/2)
		w.search()
		w.after(2 * time.Second)
		require.Equal(t, []int64{old, named, unnamed}, w.offsets())
	})
}

func TestOvertakingEndsWithTheSearch(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.source.DueOrder = true
		w.out.capacity = 1
		w.out.ack = 100 * time.Millisecond
		w.searching()
		for i := range 100 {
			w.topic.addNamed(strconv.Itoa(i), "a", time.Second)
		}
		named := w.topic.addNamed("new", "a", 65*time.Second)
		unnamed := w.topic.add("a", 65*time.Second)
		w.after(time.Minute)
		w.start()
		w.after(3 * time.Second)
		w.search()
		w.after(time.Minute)
		require.Equal(t, []int64{named, unnamed}, w.offsets()[100:])
	})
}

func TestRecordSetAsideDoesNotOvertakeOneWithItsDueTimeInLogOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.out.capacity = 1
		w.out.ack = time.Second
		w.topic.addNamed("first", "a", time.Second)
		for range 5 {
			w.topic.add("a", 2*time.Second)
		}
		last := w.topic.addNamed("last", "a", 2*time.Second)
		w.after(time.Minute)
		w.start()
		w.after(2 * time.Second)
		w.search()
		w.after(time.Minute)
		require.Equal(t, last, w.offsets()[6])
	})
}
