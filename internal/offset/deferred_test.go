package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommitSaysWhereTheRulesChanged(t *testing.T) {
	const otherRules = 1 << 40
	restart := func(tr *Tracker, fingerprint uint64) *Tracker {
		log := new(memoryLog)
		s := load(t, commitExactly(t, tr, log, 4096), log)
		next := New(Options{Start: s.Offset, Fingerprint: fingerprint})
		next.Restore(s)
		return next
	}
	tr := New(Options{})
	tr.Read(0, 2000, 7, false)
	tr.Read(1, 2000, 7, false)
	tr.Complete(1, 2000) // Before it is due, which leaves the same mark as a change.

	tr = restart(tr, 0)
	require.True(t, tr.RulesMayHaveChanged(0))
	require.False(t, tr.MayDefer(0, 0))

	tr = restart(restart(tr, otherRules), otherRules)
	require.True(t, tr.MayDefer(0, 0))
	for _, at := range []int64{0, 2, 3} {
		tr.Read(at, 2000, 7, false)
	}
	tr.Due(0, 2000)
	tr.Complete(0, 2000)

	tr = restart(tr, otherRules)
	require.True(t, tr.MayDefer(3, 0), "a copy of a record from before the change")
	require.False(t, tr.MayDefer(3, 2), "a copy of a later record")
	require.False(t, tr.MayDefer(2, 2))

	tr.ObserveLog(0, 4)
	for _, at := range []int64{2, 3} {
		tr.Read(at, 2000, 7, false)
		tr.Cancel(at)
	}
	tr.AcceptCopy(10, 3) // The scan is ahead of a stalled reader, below which nothing is pending now.
	tr = restart(tr, otherRules)
	require.True(t, tr.MayDefer(10, 0), "an unread copy of a record from before the change")
	require.False(t, tr.MayDefer(4, 4))
	require.False(t, tr.Read(4, 2000, 7, false), "an unread record counts as done")
}

// Memory has a due-time cutoff, which covers every refused record that is not among its exceptions.
func TestMemoryKeepsDeferredRecordPending(t *testing.T) {
	const otherRules = 1 << 40
	log := new(memoryLog)
	before := New(Options{})
	before.Read(0, 2000, 7, false)

	tr := New(Options{Fingerprint: otherRules})
	tr.Restore(load(t, commitExactly(t, before, log, 4096), log))
	require.True(t, tr.MayDefer(0, 0))
	tr.Read(0, 2000, 7, false)
	tr.MarkDeferred(0)
	tr.Read(1, 1000, 7, false)
	tr.Due(1, 1000)
	tr.Complete(1, 1000)

	next := New(Options{Fingerprint: otherRules})
	next.Restore(tr.Memory())
	require.False(t, next.Read(0, Refused, 7, false), "the deferred record counts as dead-lettered")
	require.True(t, next.Read(1, 1000, 7, false))
}
