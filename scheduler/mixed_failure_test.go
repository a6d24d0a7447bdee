package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// failAtRandom makes each target, some partitions of a, and the dead-letter topic fail or recover at random.
func (w *harness) failAtRandom(r *rand.Rand) {
	var parts []delay.Part
	for i := range int32(5) {
		if r.IntN(4) == 0 {
			parts = append(parts, delay.Part{Index: i, Of: 5})
		}
	}
	w.isolate(parts...)
	w.out.set(func() {
		w.out.refuse["a"], w.out.refuse["b"] = r.IntN(4) == 0, r.IntN(6) == 0
		w.out.rejecting["picky"], w.out.refuse["dlq"] = r.IntN(3) > 0, r.IntN(3) > 0
		w.out.bounce["a"], w.out.bounce["b"] = r.IntN(3), r.IntN(2)
	})
}

func (w *harness) allWell() {
	w.isolate()
	w.out.set(func() {
		clear(w.out.refuse)
		clear(w.out.rejecting)
		clear(w.out.bounce)
	})
}

// restart stops the scheduler gracefully and starts a new one. If reform is true, the group rebalances during the stop.
func (w *harness) restart(reform bool) {
	drained := w.stopping(time.Minute)
	if reform {
		w.rebalanceGroup(time.Second, true)
	}
	<-drained
	w.crash()
	w.start()
}

// nothingLeft checks that a partition without pending records keeps no state for any record or target.
func (w *harness) nothingLeft() {
	w.t.Helper()
	w.s.ask(w.s.loop(topicPartition{"a-delay", 0}), func(p *partition) bool {
		st := p.store.Stats()
		require.Zero(w.t, st.Lanes+st.Overdue+p.store.Refetching())
		return true
	})
}

func TestRecordsAreSentOnceDespiteRandomTargetAndDLQFailures(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 9))
				w.drawThresholds(seed)
				w.topic.keys, w.limit = int64(1+r.IntN(60)), small<<r.IntN(4)
				w.topic.recall.wait = time.Duration(r.IntN(100)) * time.Millisecond
				w.out.ack = time.Duration(r.IntN(700)) * time.Millisecond
				w.start()
				for range 10_000 / 125 {
					for range 125 {
						w.topic.add([]string{"a", "a", "a", "b", "picky"}[r.IntN(5)], time.Duration(1+r.IntN(10))*500*time.Millisecond)
					}
					w.failAtRandom(r)
					switch r.IntN(15) {
					case 0:
						w.restart(r.IntN(2) == 0)
					case 1, 2:
						w.rebalanceGroup(time.Duration(r.IntN(3000))*time.Millisecond, true)
					}
					w.after(time.Duration(r.IntN(3000)) * time.Millisecond)
				}
				w.allWell()
				w.after(30 * time.Minute)
				w.once(10_000)
				w.nothingLeft()
				o, _, _ := w.group.committed()
				require.EqualValues(t, 10_000, o)
			})
		})
	}
}
