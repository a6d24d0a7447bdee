package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestCopyOfReplacedRecordStaysEndedOnceReplacementIsSent(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		older, newer := w.add("n", 30*time.Second), w.add("n", 5*time.Second)
		other := w.add("", time.Minute)
		w.topic.land([]delay.Record{w.copyOf(older), w.copyOf(newer)})
		w.topic.cut(other)
		w.start()
		w.after(10 * time.Second)
		require.Equal(t, []int64{newer}, w.firstOffsets("a"))
		w.crash()
		w.start()
		w.after(2 * time.Minute)
		require.Equal(t, []int64{newer, other}, w.firstOffsets("a"))
	})
}

// Commits without carry forget that the copy was rejected. After the truncation it counts as accepted, and as complete.
func TestCompletedCopyOfReplacedRecordDoesNotEndReplacement(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		older := w.add("n", 10*time.Second)
		newer := w.add("n", 10*time.Minute)
		w.start()
		w.after(2 * time.Second)
		w.land(w.copyOf(older))
		cancel := w.topic.cancel("n")
		w.after(2 * time.Second)
		for _, on := range []bool{false, true} {
			w.crash()
			w.source.Carry = on
			w.start()
			w.topic.add("b", 0)
			w.after(3 * time.Second)
		}
		w.land(w.copyOf(w.topic.add("b", time.Minute)))
		w.after(20 * time.Second)
		w.topic.truncate(cancel)
		w.after(11 * time.Minute)
		require.Equal(t, []int64{newer}, w.firstOffsets("a"), "held: %+v", w.held())
	})
}
