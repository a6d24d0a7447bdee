package scheduler

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// Records move between lanes while they wait. Whatever else happens to their target, each must leave once, unless it is repaired.
func TestWaitForTheSearchLosesAndRepeatsNothing(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			withHarness(t, func(t *testing.T, w *harness) {
				w.drawThresholds(seed)
				w.exactlyOnce = r.IntN(2) == 0
				w.limit = []int64{256 << 10, 64 << 20}[r.IntN(2)]
				w.topic.keys = 50
				w.searching()
				limits := w.limits()
				var want, named []int64
				for i := range 1500 {
					target, wait := []string{"a", "b"}[r.IntN(2)], time.Duration(r.IntN(80_000))*time.Millisecond
					if r.IntN(3) == 0 {
						want = append(want, w.topic.add(target, wait))
					} else {
						named = append(named, w.topic.addNamed(strconv.Itoa(i), target, wait))
					}
				}
				w.after(time.Minute)
				w.start()
				for range 8 {
					w.after(time.Duration(r.IntN(2000)) * time.Millisecond)
					switch r.IntN(8) {
					case 0:
						w.restart(false)
					case 1:
						limits.set("a", []Limit{{Paused: true}, {Rate: 100}, {}}[r.IntN(3)])
					case 2:
						w.out.set(func() { w.out.isolated = map[string][]delay.Part{"b": {{Index: 1, Of: 3}}} })
					case 3:
						w.out.set(func() { w.out.bounce["b"] = 20 })
					case 4:
						w.lose()
						w.regain()
					case 5:
						w.stopCleanly()
						w.forgetSearch()
						w.start()
					case 6:
						if w.exactlyOnce { // Otherwise a crash may repeat records.
							w.crash()
							w.start()
						}
					}
					for range 20 {
						i := r.IntN(len(named))
						name := strconv.FormatInt(named[i], 10)
						if w.s.Holders(t.Context(), "a-delay", 0, []KeyedName{{Key: w.topic.key(named[i]), Name: []byte(name)}})[0] >= 0 {
							require.NoError(t, w.repair(name, named[i]))
							named = slices.Delete(named, i, i+1)
						}
					}
				}
				for _, at := range w.offsets() {
					require.Contains(t, want, at, "a named record has not waited")
				}
				limits.set("a", Limit{})
				w.out.set(func() { w.out.isolated = nil })
				w.search()
				w.after(2 * time.Minute)
				want = slices.Sorted(slices.Values(append(want, named...)))
				require.Equal(t, want, slices.Sorted(slices.Values(w.offsets())))
				w.once(len(want))
			})
		})
	}
}
