package offset

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	convertedEnd = 5000
	sentUntil    = 1000
)

// wasSent is the truth about the commit of convertingWithoutRoom, in which every record is due at sentUntil.
func wasSent(at int64) bool { return at%3 != 0 }

// convertingWithoutRoom returns a tracker that has read ten records of a predicted commit which does not fit in MinProgressLimit.
func convertingWithoutRoom() *Tracker {
	seg := segment{to: convertedEnd, horizon: Key{Due: sentUntil, Offset: convertedEnd}}
	for at := range int64(convertedEnd) {
		if !wasSent(at) {
			seg.pending = appendOffset(seg.pending, at)
		}
	}
	tr := New(Options{})
	tr.Restore(&Set{segments: []segment{seg}, skips: []span{{convertedEnd, convertedEnd + 10}}, skipsDone: seg.horizon})
	for at := range int64(10) {
		tr.Read(at, sentUntil, laneA, false)
	}
	return tr
}

func requireConverts(t *testing.T, s *Set, end int64) {
	t.Helper()
	tr := New(Options{})
	tr.Restore(s)
	for at := range int64(convertedEnd + 20) {
		done := at < end && (at >= convertedEnd || wasSent(at))
		require.Equal(t, done, tr.Read(at, sentUntil, laneA, false), "offset %d", at)
	}
}

func TestLinkToPredictedCommitIsHiddenFromLastRelease(t *testing.T) {
	log := new(memoryLog)
	e := commitExactly(t, convertingWithoutRoom(), log, MinProgressLimit)
	s := load(t, e, log)
	require.False(t, s.IsExact())
	require.EqualValues(t, convertedEnd+10, s.Reached())
	requireConverts(t, s, convertedEnd+10)

	pointer := s.pointerSegment(true)
	require.False(t, pointer.packs(pointerVersion))
	require.Equal(t, &Hold{Below: convertedEnd + 10, Due: sentUntil}, s.exact.rollbackHold)
}

func TestRelinkTakesPredictedCommitAlong(t *testing.T) {
	from, to := new(memoryLog), new(memoryLog)
	s := load(t, commitExactly(t, convertingWithoutRoom(), from, MinProgressLimit), from)
	e, err := s.Relink(t.Context(), to, "a-delay", 0, MinProgressLimit, 0)
	require.NoError(t, err)
	requireConverts(t, load(t, e, to), convertedEnd+10)
}

func TestPredictedCommitInProgressTopicIsRenewed(t *testing.T) {
	tr, log := convertingWithoutRoom(), new(memoryLog)
	commitExactly(t, tr, log, MinProgressLimit)
	commitExactly(t, tr, log, MinProgressLimit)
	require.Len(t, log.values, 1)
	e, fits := tryCommit(t, tr, log, MinProgressLimit, nil, time.Hour.Milliseconds())
	require.True(t, fits)
	log.values[0] = nil
	requireConverts(t, load(t, e, log), convertedEnd+10)
}

func TestTruncationDuringConversionKeepsWhatWasSentBelowIt(t *testing.T) {
	s := convertingWithoutRoom().Snapshot()
	requireConverts(t, s.Below(100), 100)
	requireConverts(t, s.Below(convertedEnd+5).Reopened(sentUntil, true).Below(convertedEnd+5), convertedEnd+5)
}

func TestHoldThatBeginsDuringConversionKeepsItsRecordsPending(t *testing.T) {
	for _, limit := range []int{MinProgressLimit, 4096} {
		tr, log := convertingWithoutRoom(), new(memoryLog)
		commitExactly(t, tr, log, limit)
		tr.WidenHold(Hold{From: 10, Below: convertedEnd, Due: sentUntil})
		next := restored(load(t, commitExactly(t, tr, log, limit), log))
		require.False(t, next.Read(100, sentUntil, HeldLane, false))
	}
}

func TestConversionCommitsWhileNoRecordThatWasReadIsPending(t *testing.T) {
	tr, log := convertingWithoutRoom(), new(memoryLog)
	for at := range int64(10) {
		tr.Complete(at, sentUntil)
	}
	for range 2 { // The second owner commits before it has read anything.
		e := commitExactly(t, tr, log, MinProgressLimit)
		require.EqualValues(t, 10, e.Offset)
		tr = New(Options{Start: e.Offset})
		tr.Restore(load(t, e, log))
	}
	for at := int64(10); at < convertedEnd+10; at++ {
		require.Equal(t, at >= convertedEnd || wasSent(at), tr.Read(at, sentUntil, laneA, false), "offset %d", at)
	}
}
