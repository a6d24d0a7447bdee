package offset

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// judging is a tracker that has read originals and copies, together with the verdicts that it gave.
type judging struct {
	*Tracker

	r        *rand.Rand
	verdicts map[int64]CopyVerdict
}

func newJudging(seed uint64) *judging {
	j := &judging{Tracker: New(Options{}), r: rand.New(rand.NewPCG(seed, 3)), verdicts: map[int64]CopyVerdict{}}
	j.ExpectCopies()
	j.ObserveLog(0, 0)
	return j
}

// read reads n records and completes some of them, so that the completed set also takes space in the commit.
func (j *judging) read(n int, copies float64) {
	for range n {
		at := j.Next() + j.r.Int64N(3)
		if original := at - 1 - j.r.Int64N(50); original >= 0 && j.r.Float64() < copies {
			if j.Verdict(at, original) != OriginalPending {
				j.rejectCopy(at)
				j.verdicts[at] = CopyRejected
				continue
			}
			j.Read(at, math.MaxInt32, 5, false)
			j.AcceptCopy(at, original)
			j.Cancel(original)
			j.verdicts[at] = CopyAccepted
			continue
		}
		if j.Read(at, math.MaxInt32, 5, false); j.r.IntN(2) == 0 {
			j.Complete(at, math.MaxInt32)
		}
	}
}

func restored(s *Set) *Tracker {
	t := New(Options{Start: s.Offset})
	t.Restore(s)
	return t
}

func (j *judging) requireVerdictsIn(t *testing.T, s *Set) {
	t.Helper()
	next := restored(s)
	for at, want := range j.verdicts {
		if at >= s.Offset {
			require.Equal(t, want, next.Verdict(at, 0), "offset %d", at)
			require.True(t, want == CopyRejected || next.Floor() > at, "a rebuild must read the copy at %d before it sends", at)
		}
	}
}

func TestCommitListsEveryRejectedCopyOrDoesNotFit(t *testing.T) {
	var tooLarge, linked int
	for seed := range uint64(200) {
		j, log := newJudging(seed), new(memoryLog)
		j.read(j.r.IntN(1500), []float64{0.01, 0.1, 0.9}[j.r.IntN(3)])
		limit := 60 + j.r.IntN(600)
		e, fits := tryCommit(t, j.Tracker, log, limit, nil, 0)
		if !fits {
			tooLarge++
			continue
		}
		linked += len(log.values)
		require.LessOrEqual(t, len(e.Metadata), limit)
		require.Equal(t, 3, Version(e.Metadata))
		s := load(t, e, log)
		j.requireVerdictsIn(t, s)
		if s.Judged() > s.Offset { // The restored tracker has read nothing yet.
			j.requireVerdictsIn(t, load(t, commitExactly(t, restored(s), log, 4096), log))
		}
	}
	require.Positive(t, tooLarge)
	require.Positive(t, linked)
}

func TestCompletedSetSnapshotIsUnchangedByCopiesReadLater(t *testing.T) {
	for seed := range uint64(50) {
		j := newJudging(seed)
		j.read(200, 0.7)
		s := j.Snapshot()
		before, _ := s.encode(math.MaxInt)
		other := restored(s)
		other.rejectCopy(s.Judged() + 7)
		j.read(200, 0.7)
		after, _ := s.encode(math.MaxInt)
		require.Equal(t, before, after)
		require.Equal(t, CopyRejected, other.Verdict(s.Judged()+7, 0))
		j.requireVerdictsIn(t, j.Snapshot())
	}
}

func TestLogTruncationDropsVerdictsOnTruncatedCopies(t *testing.T) {
	for seed := range uint64(50) {
		j := newJudging(seed)
		j.read(300, 0.5)
		end := j.Low() + j.r.Int64N(j.Next()-j.Low()+1)
		next := restored(j.Snapshot().Below(end))
		for at, was := range j.verdicts {
			if at >= end {
				was = OriginalEnded
			}
			require.Equal(t, was, next.Verdict(at, math.MaxInt32), "offset %d, truncated at %d", at, end)
		}
	}
}

func TestCommitWithoutVerdictsListsRejectedCopiesAsDone(t *testing.T) {
	j := newJudging(1)
	j.read(300, 0.5)
	j.copies.doubtUntil = maxOffset // An earlier owner may have judged copies that are still unread.
	e := commitAlone(t, j.Tracker, 4096)
	require.Equal(t, 2, Version(e.Metadata))
	next := restored(decoded(t, e))
	for at := e.Offset; at < j.Next(); at++ {
		if v, isCopy := j.verdicts[at]; isCopy && (v == CopyRejected || j.IsPending(at)) {
			require.Equal(t, v == CopyRejected, next.Read(at, math.MaxInt32, 5, false), "offset %d", at)
		}
	}
}

func TestGoldenMetadataVersion3StillDecodes(t *testing.T) {
	const golden = "ds3.AQIDAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAADoBwDcCwDADIQHAQEItgcA1wQxItTnog"
	want := &Set{TopicID: TopicID{1, 2, 3}, Offset: 1000, Floor: 1500, judgedAll: true, copies: verdicts{judged: 1600, knownFrom: 900, rejected: []span{{950, 951}, {1550, 1600}}}}
	s, err := Decode(golden, want.TopicID, want.Offset)
	require.NoError(t, err)
	require.Equal(t, want, s)
}

// FuzzVerdicts encodes and decodes sets with fuzzed verdicts and size limits.
//
//  1. Without a limit, the decoded set equals the original.
//  2. With a limit, the metadata is empty or has every verdict from the watermark on.
func FuzzVerdicts(f *testing.F) {
	f.Add([]byte{}, 4096)
	f.Add([]byte("\x7f\x05\x03\x02\x01\x09\x03\x14\x00\x0a\x01\x01\x01\x03\x20\x04\x09\x01\x00\x00\x02\x03\x01\x02\x01"), 100)
	f.Add([]byte("\xff\x7f\x05\x04\x02\x01\x09\x03\x14\x00\x70\x05\x20"), 70)
	f.Fuzz(func(t *testing.T, data []byte, limit int) {
		src := fuzzSource(data)
		v := verdicts{judged: src.next() % maxOffset, knownFrom: src.next() % maxOffset}
		v.rejected = src.spans(0, v.judged)
		s := src.set()
		s.copies, s.judgedAll = v, true
		requireSameWritten(t, s)
		m, _ := s.encode(limit)
		require.LessOrEqual(t, len(m), max(limit, 0))
		if m == "" {
			return
		}
		short, err := Decode(m, s.TopicID, s.Offset)
		require.NoError(t, err)
		v.rejected, short.copies.rejected = clip(v.rejected, s.Offset, maxOffset), clip(short.copies.rejected, s.Offset, maxOffset)
		require.Equal(t, v, short.copies)
	})
}

func TestResetKeepsVerdictsBelowItsStartWhileLaterOnesAreInDoubt(t *testing.T) {
	checkpoint := &Set{TopicID: TopicID{1}, Offset: 10, Fingerprint: 5, judgedAll: true, copies: verdicts{judged: 8, rejected: []span{{5, 6}}}}
	tr := newTracker(10)
	tr.Restore(checkpoint.Outdated(false))
	reset := newTracker(10)
	reset.Restore(tr.Snapshot())
	require.Equal(t, CopyRejected, reset.Verdict(5, 1))
	require.Equal(t, CopyAccepted, reset.Verdict(7, 2))
}

func TestResetInDoubtKeepsVerdictRequestBelowItsStart(t *testing.T) {
	checkpoint := &Set{TopicID: TopicID{1}, Offset: 10, Fingerprint: 5, judgedAll: true, copies: verdicts{judged: 8, requestEnd: 9}}
	tr := newTracker(10)
	tr.Restore(checkpoint.Outdated(false))
	reset := newTracker(10)
	reset.Restore(tr.Snapshot())
	require.True(t, reset.HasCopies())
}

// Offsets 10 to 19 were deleted while pending. The range from 20 to 50 was merged, and may have accepted copies.
func TestMergedRejectionsAfterDeletedRecordsAreNoVerdicts(t *testing.T) {
	merged := verdicts{judged: 80, knownFrom: 20, rejected: []span{{0, 10}, {20, 50}, {60, 61}}}
	tr := newTracker(100)
	tr.Restore(&Set{TopicID: TopicID{1}, Offset: 100, Fingerprint: 5, judgedAll: true, copies: merged})
	tr.ExpectCopies()
	tr.ObserveLog(30, 100)

	_, known := tr.Snapshot().EarlierVerdictOn(40)
	require.False(t, known)
	_, known = tr.Snapshot().WithLogStart(30).EarlierVerdictOn(40)
	require.False(t, known)
	verdict, known := tr.Snapshot().EarlierVerdictOn(60)
	require.True(t, known)
	require.Equal(t, CopyRejected, verdict)
}

func TestResetsInDoubtSkipNoCopyWhoseVerdictTheyForgot(t *testing.T) {
	checkpoint := &Set{
		TopicID: TopicID{1}, Offset: 10, Fingerprint: 5, judgedAll: true, skips: []span{{20, 5000}},
		copies: verdicts{judged: 31, rejected: []span{{30, 31}}, requestEnd: 32},
	}
	tr := newTracker(10)
	tr.Restore(checkpoint.Outdated(false))
	for range 2 {
		snapshot := tr.Snapshot()
		tr = newTracker(10)
		tr.Restore(snapshot)
		require.True(t, tr.LacksVerdictAt(30))
		require.False(t, tr.LacksVerdictAt(31))
	}
}

// rejectCopy rejects the copy at the reading position, and moves past it.
func (t *Tracker) rejectCopy(offset int64) {
	t.RejectCopyAhead(offset)
	t.Advance(offset + 1)
}
