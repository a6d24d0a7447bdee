package pendingstore

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// A lane that has given up its order passes records on in any order. The lane that takes them may still be strict.
func TestStrictLaneStaysSortedWithRecordsFromOneThatGaveUpOrder(t *testing.T) {
	for seed := range testseed.Range(t, 20) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			m := newStrictModel(t)
			r := rand.New(rand.NewPCG(seed, 2))
			failing := []delay.Part{{Index: 1, Of: 3}}
			for range 100 {
				size := []int{10, 1000, 10_000}[r.IntN(3)]
				for range r.IntN(30) {
					m.add("a", r.Int64N(60_000), size)
				}
				m.turn(faults{behind: true, refuse: r.IntN(2) == 0, parts: failing[:r.IntN(2)]}, r.IntN(40))
			}
			m.finish()
		})
	}
}
