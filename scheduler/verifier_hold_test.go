package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

// rescheduledByZombie reports whether a process that was replaced before the group's first commit has sent a rescheduled copy. It
// cannot know that its successor has rejected the copy, and a reschedule from before its own hold applies.
func (l *verifier) rescheduledByZombie(s sent, rec *producedRecord) bool {
	rescheduled := slices.ContainsFunc(rec.changes, func(c *change) bool { return c.offset == s.offset })
	return rescheduled && l.byZombie(s) && l.fenced[s.port] <= l.firstCommitAt.Load()
}

// The replaced process waits for a lookup, while its successor holds two records and rejects a reschedule of one.
func TestZombieWithoutCommitSendsNoHeldRecordThatWasNotRescheduled(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		rescheduled, untouched := w.add("", 0), w.add("", 0)
		w.after(2 * time.Second)
		for _, rec := range w.records {
			rec.heldUntil = nowMilli() + 10_000
		}
		w.group.keptFor = time.Second
		w.failLookup("retention", 2*time.Second)
		w.start()
		m := &writeModel{verifier: w}
		defer m.stopZombies()
		w.failLookup("retention", 0)
		m.usurp()
		w.after(time.Second)
		require.False(t, w.reschedule(rescheduled, 0))

		w.after(10 * time.Second)
		require.NotContains(t, w.firstOffsets("a"), untouched)
		if w.exactlyOnce {
			require.Empty(t, w.offsets())
		}
		require.EqualValues(t, 2, w.held().Records)
		require.True(t, w.s.Decide("a-delay", 0, offset.Decision{Below: w.held().Below, Due: w.held().Due}))
		w.finish(5 * time.Second)
	})
}

// While the replaced process waits for a lookup, its successor rejects the copy, and Kafka deletes the original and its cancel.
func TestZombieSendsNoCopyThatItAcceptedInDoubt(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		cancelled := w.add("", time.Minute)
		w.control(cancelled)
		w.records[cancelled].byPosition++
		afterCancel := w.topic.logEnd()
		w.failLookup("retention", 3*time.Second)
		w.start()
		m := &writeModel{verifier: w}
		defer m.stopZombies()
		w.failLookup("retention", 0)
		m.usurp()
		w.after(100 * time.Millisecond)
		require.False(t, w.reschedule(cancelled, 0))
		w.topic.cut(afterCancel)

		w.after(10 * time.Second)
		require.Empty(t, w.offsets())
		w.finish(5 * time.Second)
	})
}
