package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// history is a number of consecutive completed offsets that is large enough for a commit to list them as a skip range.
const history = 6000

// deliverHistory appends records with a short delay, and waits until they are sent and committed.
func (w *harness) deliverHistory() {
	for range history {
		w.topic.add("a", time.Second)
	}
	w.after(5 * time.Second)
}

// restartAndOpen crashes and restarts, and returns the offsets at which reading began.
func (w *harness) restartAndOpen() []int64 {
	w.crash()
	w.topic.change(func() { w.topic.opened = nil })
	w.start()
	w.after(3 * time.Second)
	w.topic.mu.Lock()
	defer w.topic.mu.Unlock()
	return w.topic.opened
}

func TestRestartSkipsCompletedRanges(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		first := w.topic.add("a", time.Hour)
		w.deliverHistory()
		second := w.topic.add("a", 2*time.Hour)
		w.deliverHistory()
		for range 3 {
			require.Equal(t, []int64{first, second, w.topic.end}, w.restartAndOpen())
			require.Equal(t, 2, w.status().Pending)
			require.Equal(t, 1, w.commitVersion())
		}
		w.after(time.Hour)
		require.Equal(t, []int64{second, w.topic.end}, w.restartAndOpen())
		w.after(time.Hour)
		w.once(2*history + 2)
		w.noneEarly()
	})
}

func TestRestartAppliesCancelAmongCompletedOffsets(t *testing.T) {
	slow(t)
	for name, others := range map[string]int{"few pending": 1, "more gaps than a commit can list": 300} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.start()
				for i := range others {
					w.topic.add("a", time.Hour)
					w.topic.addNamed(strconv.Itoa(i), "cancelled", time.Hour)
				}
				w.topic.addNamed("moved", "cancelled", time.Hour)
				byPosition := w.topic.add("cancelled", time.Hour)
				w.topic.add("a", time.Hour)
				w.deliverHistory()
				for i := range others {
					w.topic.cancel(strconv.Itoa(i))
				}
				w.topic.addNamed("moved", "a", time.Second)
				w.control(byPosition)
				w.deliverHistory()
				for range 2 {
					require.Len(t, w.restartAndOpen(), 2)
					require.Equal(t, others+1, w.status().Pending)
				}
				w.after(2 * time.Hour)
				require.Len(t, w.out.all(), 2*history+others+2)
				for _, s := range w.out.all() {
					require.Equal(t, "a", s.target, "offset %d", s.offset)
				}
			})
		})
	}
}

func TestRecordsWrittenAfterSentOnesWereTruncatedAreSent(t *testing.T) {
	slow(t)
	for _, skipped := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.start()
			w.topic.add("a", time.Hour)
			w.deliverHistory()
			if skipped {
				require.Len(t, w.restartAndOpen(), 2)
			} else {
				w.crash()
			}
			w.topic.truncate(history - 100)
			for range 200 {
				w.topic.add("new", time.Minute)
			}
			if !skipped {
				w.start()
			}
			w.after(5 * time.Second)
			w.restartAndOpen()
			w.after(2 * time.Hour)
			require.Len(t, w.out.all(), 1+history+200)
		})
	}
}
