package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func newUnasked() *Tracker {
	t := New(Options{})
	t.ObserveLog(0, 0)
	return t
}

func commitOf(t *testing.T, tr *Tracker, limit int) *Set {
	t.Helper()
	return decoded(t, commitExactly(t, tr, new(memoryLog), limit))
}

func TestCommitsAcknowledgeRequestForCopyVerdictsWhileItIsInLog(t *testing.T) {
	tr := newUnasked()
	require.False(t, commitOf(t, tr, 4096).Answers(0))
	require.True(t, tr.AnswerRequest(0))
	require.False(t, tr.AnswerRequest(0))
	tr.Advance(20)
	for control := range int64(maxReceipts) {
		tr.AddReceipt(NewReceipt(10+control, []Outcome{InFlight}))
	}
	s := commitOf(t, tr, 4096)
	require.True(t, s.Answers(0))
	require.False(t, s.Answers(1))
	_, found := s.Receipt(10 + maxReceipts - 1)
	require.True(t, found)
	require.False(t, s.Below(0).Answers(0), "a truncation removed the request")

	next := restored(s)
	next.DropReceipts()
	require.True(t, commitOf(t, next, 4096).Answers(0))
	next.ObserveLog(1, 20)
	require.Equal(t, 1, Version(commitAlone(t, next, 4096).Metadata))
}

func TestOverflowingCommitOmitsOldestCopyVerdictsButAltersNone(t *testing.T) {
	tr, rejected := newUnasked(), map[int64]bool{}
	const copies = 4000
	for at := int64(1); at <= copies; at++ {
		if rejected[at] = at*at%7 < 2; rejected[at] {
			tr.rejectCopy(at)
		} else {
			tr.AcceptCopy(at, 0)
		}
	}
	tr.AnswerRequest(copies + 1)
	tr.Advance(copies + 2)
	s, unknown := commitOf(t, tr, 1024), 0
	for at, want := range rejected {
		v, known := s.VerdictOn(at)
		if !known {
			require.Less(t, at, int64(copies-MaxCopiesPerRequest))
			unknown++
			continue
		}
		require.Equal(t, want, v == CopyRejected, "offset %d", at)
	}
	require.Positive(t, unknown)
	_, known := s.VerdictOn(copies + 1)
	require.False(t, known)
	require.True(t, s.HasRoomForCopies(1024))
}

func TestCopyingMustWaitBeforeRejectedCopiesFillCommitMetadata(t *testing.T) {
	tr := newUnasked()
	tr.Read(0, 1<<40, 5, false)
	tr.AnswerRequest(1)
	for at := int64(2); commitOf(t, tr, 1024).HasRoomForCopies(1024); at += 1000 {
		tr.rejectCopy(at)
	}
	require.InDelta(t, 512, len(commitExactly(t, tr, new(memoryLog), 1024).Metadata), 200)
}
