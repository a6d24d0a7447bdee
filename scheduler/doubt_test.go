package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// addAndCopy appends n records, and returns a copy of each that is not yet in the log.
func (l *verifier) addAndCopy(n int, wait time.Duration) (copies []delay.Record) {
	for range n {
		copies = append(copies, l.copyOf(l.add("", wait)))
	}
	return copies
}

func TestCopiesInDoubtCostNothingUntilTheyAreDue(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.carrying(time.Hour)
		w := newVerifier(h)
		copies := w.addAndCopy(100, time.Minute)
		other := w.add("", 800*time.Millisecond)
		w.topic.land(copies)
		w.topic.cut(other)
		w.topic.fetchSize = 1
		w.topic.fetchTime = 10 * time.Millisecond
		w.start()
		w.after(500 * time.Millisecond)
		_, _, commits := w.group.committed()
		require.LessOrEqual(t, commits, 2)

		w.group.refuse(kafkaio.ErrUnavailable)
		w.after(time.Second)
		require.Equal(t, map[int64]int64{other: 0}, w.lateness())
		w.group.refuse(nil)
		w.finish(2 * time.Minute)
	})
}

func TestOtherTargetsDoNotWaitForCopyInDoubt(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.carrying(time.Hour)
		v := newVerifier(w)
		original := v.add("", time.Second)
		inDoubt := v.land(v.copyOf(original))
		w.topic.cut(inDoubt)
		other := w.topic.add("other", 2*time.Second)
		w.group.refuse(kafkaio.ErrUnavailable)
		w.start()
		w.after(3 * time.Second)
		require.Equal(t, map[int64]int64{other: 0}, w.lateness())

		w.group.refuse(nil)
		w.after(5 * time.Second)
		require.Equal(t, []int64{other, inDoubt}, w.offsets())
	})
}

func TestConfirmedCopiesAreSentWhileMoreInDoubtAreRead(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.carrying(time.Hour)
		w := newVerifier(h)
		copies := w.addAndCopy(100, time.Millisecond)
		end := w.topic.logEnd()
		w.topic.land(copies)
		w.topic.cut(end)
		w.topic.fetchSize = 1
		w.topic.fetchTime = 8 * time.Millisecond
		w.group.answerAfter = 10 * time.Millisecond
		w.start()
		w.after(400 * time.Millisecond)
		require.GreaterOrEqual(t, len(w.offsets()), 45, "50 have been read")
		w.finish(5 * time.Second)
	})
}

func TestCopyOfCopyInDoubtWaitsForCommit(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		inDoubt := w.land(w.copyOf(w.add("", time.Minute)))
		w.topic.cut(inDoubt)
		w.writeChange(w.recordAt(inDoubt), time.Second)
		w.group.refuse(kafkaio.ErrUnavailable)
		w.start()
		w.after(3 * time.Second)
		require.Empty(t, w.offsets())

		w.group.refuse(nil)
		w.after(5 * time.Second)
		require.Len(t, w.offsets(), 1)
	})
}
