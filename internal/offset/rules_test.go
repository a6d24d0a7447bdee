package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUpgradeKeepsCompletedSetIfDueTimesNowParseDifferently(t *testing.T) {
	const lane = 7
	old := New(Options{})
	old.Read(0, 9000, lane, false) // delay.Parser.Released misreads this record, which is due at 10
	old.Read(1, Refused, lane, false)
	old.Read(2, 100, lane, false)
	old.Due(2, 100)
	old.Complete(1, Refused)
	old.Complete(2, 100)

	e := commitByDueTime(t, old)
	for range 2 { // The second round reads a commit of the current release.
		now := New(Options{})
		now.Restore(decoded(t, e))
		now.MarkReread(0, Former{Due: 9000, Lane: lane})
		require.False(t, now.Read(0, 10, lane, false))
		now.MarkReread(1, Former{Due: Refused})
		require.True(t, now.Read(1, 5000, lane, false), "it was dead-lettered")
		require.True(t, now.Read(2, 100, lane, false))
		e = commitAlone(t, now, 4096)
	}
}

func TestCommitIsMarkedWhileRereadRecordIsPending(t *testing.T) {
	const rules, lanes, last = 0x1234_0000_5678, 2 * maxLanes, 513
	tr := New(Options{Fingerprint: rules})
	tr.MarkReread(0, Former{Due: 1, Lane: 2})
	tr.Read(0, 9000, 2, true)
	for o := int64(1); o <= last; o++ {
		tr.Read(o, o, uint64(2+o%lanes), false)
		tr.Due(o, o)
	}
	tr.Complete(last, last)

	require.EqualValues(t, rules^laterMark, decoded(t, stored(t, "reread")).Fingerprint)
	for _, e := range []Encoded{commitAlone(t, tr, 4096), stored(t, "reread")} {
		set := decoded(t, e)
		require.Equal(t, 1, Version(e.Metadata))
		require.True(t, set.segments[0].marked())
		require.True(t, set.SameDues(rules))

		restored := New(Options{Fingerprint: rules})
		restored.Restore(set)
		require.True(t, decoded(t, commitAlone(t, restored, 4096)).segments[0].marked(), "a restore in progress keeps the mark")
		require.True(t, restored.Read(last, last, uint64(2+last%lanes), true))
	}

	finish(tr, 0, 9000)
	set := decoded(t, commitAlone(t, tr, 4096))
	require.False(t, set.segments[0].marked())
	require.EqualValues(t, rules, set.Fingerprint)
}

// The former reading takes a snooze for a failure, and may refuse it. A horizon covers every refused record.
func TestFallbackKeepsRecordPendingThatOnlyTheFormerReadingRefuses(t *testing.T) {
	read := func(tr *Tracker) []bool {
		tr.MarkReread(0, Former{Due: Refused, FromRules: true})
		return []bool{tr.Read(0, 9000, laneA, true), tr.Read(1, 100, laneA, false)}
	}
	tr := New(Options{})
	read(tr)
	finish(tr, 1, 100)
	fallback := asFallback(t, commitAlone(t, tr, 4096))
	require.Nil(t, fallback.Hold)
	require.Equal(t, []bool{false, true}, read(restored(fallback)))
}
