package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestCopiesInDoubtCostNothingUntilTheyAreDue(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.carrying(time.Hour)
		w := newVerifier(h)
		copies := make([]delay.Record, 100)
		for i := range copies {
			copies[i] = w.copyOf(w.add("", time.Minute))
		}
		other := w.add("", 800*time.Millisecond)
		w.topic.land(copies)
		w.topic.cut(other)
		w.topic.fetchSize = 1
		w.topic.fetchTime = 10 * time.Millisecond
		w.start()
		w.after(500 * time.Millisecond)
		_, _, commits := w.group.committed()
		require.LessOrEqual(t, commits, 2)

		w.group.refuse(ErrUnavailable)
		w.after(time.Second)
		require.Equal(t, map[int64]int64{other: 0}, w.lateness())
		w.group.refuse(nil)
		w.finish(2 * time.Minute)
	})
}

func TestRescheduledCopyInDoubtWaitsForCommitAfterItsRead(t *testing.T) {
	d := doubt{uncommitted: noDoubt, committing: noDoubt}
	d.add(9000)
	d.commitSent()
	d.reschedule(5000)
	require.EqualValues(t, 5000, d.due())

	d.add(8000)
	d.reschedule(7000)
	d.commitAccepted()
	require.EqualValues(t, 7000, d.due(), "that commit was sent before the second copy was read")
	d.commitSent()
	d.commitAccepted()
	require.EqualValues(t, int64(noDoubt), d.due())
}
