package offset

import (
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	laneA = uint64(11)
	laneB = uint64(22)
)

func newTracker(start int64) *Tracker {
	return New(Options{TopicID: TopicID{1}, Start: start, Fingerprint: 5, Nonce: 6})
}

// restarted returns a tracker with the given rules, restored from a commit.
func restarted(t *testing.T, e Encoded, rules uint64) *Tracker {
	t.Helper()
	next := New(Options{TopicID: TopicID{1}, Start: e.Offset, Fingerprint: rules, Nonce: 7})
	set, err := Decode(e.Metadata, TopicID{1}, e.Offset)
	require.NoError(t, err)
	next.Restore(set)
	return next
}

func finish(tr *Tracker, offset, due int64) {
	tr.Due(offset, due)
	tr.Complete(offset, due)
}

// stored returns a commit that release 1.1.0 wrote without the progress topic.
func stored(t testing.TB, name string) Encoded {
	t.Helper()
	data, err := os.ReadFile("testdata/commits_by_due_time.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); fields[0] == name {
			at, err := strconv.ParseInt(fields[1], 10, 64)
			require.NoError(t, err)
			return Encoded{Offset: at, Metadata: fields[2]}
		}
	}
	require.FailNow(t, "no such commit", name)
	return Encoded{}
}

// commitByDueTime returns a commit without exact offsets, which has only a horizon and the due records that are pending.
func commitByDueTime(t testing.TB, tr *Tracker) Encoded {
	t.Helper()
	s := tr.Memory()
	for i := range s.segments {
		s.segments[i].trim(s.Offset)
	}
	s.segments = append(slices.DeleteFunc(s.segments, func(seg segment) bool { return !seg.worthStoring() }), tr.restored.unread...)
	metadata, fits := s.encode(4096)
	require.True(t, fits)
	return Encoded{Offset: s.Offset, Metadata: metadata}
}

// inBothForms runs a test with exact commits, and with commits by due time.
func inBothForms(t *testing.T, test func(t *testing.T, commit func(*Tracker) Encoded)) {
	t.Run("exact", func(t *testing.T) { test(t, func(tr *Tracker) Encoded { return commitAlone(t, tr, 4096) }) })
	t.Run("by due time", func(t *testing.T) { test(t, func(tr *Tracker) Encoded { return commitByDueTime(t, tr) }) })
}

func TestWatermarkStopsAtFirstPending(t *testing.T) {
	tr := newTracker(10)
	require.Equal(t, int64(10), tr.Low())
	for _, o := range []int64{12, 13, 20, 21} {
		require.False(t, tr.Read(o, 100, laneA, false))
	}
	require.Equal(t, int64(12), tr.Low(), "10 and 11 do not exist")
	require.Equal(t, int64(22), tr.Next())
	finish(tr, 20, 100)
	require.Equal(t, int64(12), tr.Low())
	finish(tr, 12, 100)
	require.Equal(t, int64(13), tr.Low())
	finish(tr, 13, 100)
	require.Equal(t, int64(21), tr.Low(), "14 to 19 do not exist, 20 is done")
	require.Equal(t, 1, tr.Pending())
	tr.Advance(40)
	require.Equal(t, int64(21), tr.Low())
	require.Equal(t, int64(18), tr.Above())
	finish(tr, 21, 100)
	require.Equal(t, int64(40), tr.Low())
	require.Zero(t, tr.Above())
	require.NoError(t, tr.verify())
}

func TestEmptyCompletedSetEncodesInUnder80Bytes(t *testing.T) {
	tr := newTracker(10)
	e := commitAlone(t, tr, 4096)
	require.Less(t, len(e.Metadata), 80)
	set, err := Decode(e.Metadata, TopicID{1}, 10)
	require.NoError(t, err)
	require.Equal(t, uint64(6), set.Nonce)
	require.Equal(t, uint64(5), set.Fingerprint)
}

func TestCommitMetadataEncodingIsDeterministic(t *testing.T) {
	tr := newTracker(0)
	for o := range int64(2000) {
		lane := uint64(o % 50)
		tr.Read(o, o, lane, false)
		tr.Due(o, o)
		if o%50 >= 30 || o == 29 {
			tr.Complete(o, o)
		}
	}
	e := commitAlone(t, tr, 4096)
	for range 20 {
		require.Equal(t, e, commitAlone(t, tr, 4096))
	}
}

func TestOutOfOrderCompletionsSurviveRestart(t *testing.T) {
	inBothForms(t, func(t *testing.T, commit func(*Tracker) Encoded) {
		tr := newTracker(0)
		for o := range int64(10) {
			tr.Read(o, 1000+o, laneA, false)
			tr.Due(o, 1000+o)
		}
		tr.Complete(5, 1005)
		tr.Complete(9, 1009)
		next := restarted(t, commit(tr), 5)
		require.True(t, next.Restoring())
		for o := range int64(10) {
			require.Equal(t, o == 5 || o == 9, next.Read(o, 1000+o, laneA, false), "offset %d", o)
		}
		require.False(t, next.Restoring())
		require.Equal(t, 8, next.exact.open.len(), "what is overdue has left the index already")
	})
}

func TestDeadLetteringOneRecordLeavesOthersPendingOnRestart(t *testing.T) {
	inBothForms(t, func(t *testing.T, commit func(*Tracker) Encoded) {
		tr := newTracker(0)
		tr.Read(0, 5000, laneA, false)
		tr.Read(1, Refused, laneB, false)
		tr.Read(2, Refused, laneB, false)
		tr.Read(3, 2000, laneA, false)
		finish(tr, 2, Refused)
		next := restarted(t, commit(tr), 5)
		require.False(t, next.Read(0, 5000, laneA, false))
		require.False(t, next.Read(1, Refused, laneB, false))
		require.True(t, next.Read(2, Refused, laneB, false))
		require.False(t, next.Read(3, 2000, laneA, false))
	})
}

func TestRecordMadeValidByConfigChangeIsNotLost(t *testing.T) {
	tr := newTracker(0)
	tr.Read(0, 9000, laneA, false)
	tr.Read(1, Refused, laneB, true) // after the restart this record is accepted and due at 1000
	tr.Read(2, Refused, laneB, true)
	tr.Read(3, 2000, laneA, false)
	tr.Complete(2, Refused)
	finish(tr, 3, 2000)
	e := commitByDueTime(t, tr)
	for _, rules := range []uint64{5, 99} {
		next := restarted(t, e, rules)
		require.False(t, next.Read(0, 9000, laneA, false))
		require.False(t, next.Read(1, 1000, laneA, false), "rules %d", rules)
		require.Equal(t, rules == 5, next.Read(2, Refused, laneB, true), "rules %d", rules)
		require.True(t, next.Read(3, 2000, laneA, false), "rules %d", rules)
	}
}

func TestConfigChangeReopensRecordsWhoseDueTimeDependsOnIt(t *testing.T) {
	tr := newTracker(0)
	tr.Read(0, 9000, laneA, false)
	for o := int64(1); o <= 4; o++ {
		tr.Read(o, 1000, laneA, o%2 == 0)
		finish(tr, o, 1000)
	}
	next := restarted(t, commitByDueTime(t, tr), 99)
	next.Read(0, 9000, laneA, false)
	require.True(t, next.Read(1, 1000, laneA, false))
	require.False(t, next.Read(2, 700, laneB, true))
	// After a crash during the rebuild, the unread offsets are still marked as written under other rules.
	again := restarted(t, commitAlone(t, next, 4096), 99)
	again.Read(0, 9000, laneA, false)
	require.True(t, again.Read(1, 1000, laneA, false))
	require.False(t, again.Read(2, 700, laneB, true))
	require.True(t, again.Read(3, 1000, laneA, false))
	require.False(t, again.Read(4, 700, laneB, true))
}

func TestRecordCompletedBeforeDueTimeStaysCompleteOnRestart(t *testing.T) {
	tr := newTracker(0)
	for o := range int64(6) {
		tr.Read(o, 1000*(o+1), laneA, false)
	}
	tr.Complete(3, 4000)
	tr.Complete(4, 5000)
	check := func() {
		next := restarted(t, commitAlone(t, tr, 4096), 5)
		for o := tr.Low(); o < tr.Next(); o++ {
			require.Equal(t, !tr.pending.has(o), next.Read(o, 1000*(o+1), laneA, false), "offset %d", o)
		}
		require.NoError(t, next.verify())
		require.NoError(t, tr.verify())
	}
	check()
	tr.Due(0, 1000)
	finish(tr, 1, 2000)
	check()
	tr.Due(2, 3000)
	tr.Due(5, 6000)
	check()
	tr.Complete(0, 1000)
	check()
}

func TestTrackerIgnoresUnknownOffsetsAndRepeatedCalls(t *testing.T) {
	tr := newTracker(5)
	require.True(t, tr.Read(4, 1, laneA, false), "before the start")
	require.True(t, tr.Read(math.MaxInt64, 1, laneA, false))
	require.True(t, tr.Read(-1, 1, laneA, false))
	require.False(t, tr.Read(7, 100, laneA, false))
	require.True(t, tr.Read(7, 100, laneA, false), "known already")
	tr.Advance(6)
	tr.Due(6, 100)
	tr.Due(99, 100)
	tr.Complete(6, 50)
	tr.Complete(99, 50)
	tr.Restore(&Set{TopicID: TopicID{1}, segments: []segment{{to: 100, whole: true}}})
	require.Equal(t, int64(7), tr.Low())
	require.Equal(t, int64(8), tr.Next())
	tr.Due(7, 100)
	tr.Due(7, 100)
	require.Equal(t, 1, tr.exact.open.len())
	tr.Complete(7, 100)
	tr.Complete(7, 100)
	require.Zero(t, tr.Pending())
	require.Zero(t, tr.exact.open.len())
	require.Equal(t, int64(8), tr.Low())
	require.NoError(t, tr.verify())
	require.Equal(t, int64(0), New(Options{Start: -1}).Low())
}

func TestCompletedSetOfAnotherTopicIsIgnored(t *testing.T) {
	tr := newTracker(0)
	tr.Restore(&Set{TopicID: TopicID{2}, segments: []segment{{to: 10, whole: true}}}, nil)
	require.False(t, tr.Restoring())
	require.False(t, tr.Read(3, 1, laneA, false))
}

func TestUncommittedCompletionsAreRestoredFromMemory(t *testing.T) {
	inBothForms(t, func(t *testing.T, commit func(*Tracker) Encoded) {
		tr := newTracker(0)
		for o := range int64(100) {
			tr.Read(o, 1000+o, laneA, false)
		}
		for o := range int64(30) {
			finish(tr, o, 1000+o)
		}
		e := commit(tr)
		for o := int64(30); o < 80; o++ {
			tr.Due(o, 1000+o)
			if o != 50 {
				tr.Complete(o, 1000+o)
			}
		}
		memory := tr.Memory()
		finish(tr, 50, 1050) // completed after the call of Memory, so missing from its result

		next := New(Options{TopicID: TopicID{1}, Start: 0, Fingerprint: 5})
		next.Restore(nil, memory) // the group's committed offset is below the watermark of the in-memory set
		for o := range int64(40) {
			require.True(t, next.Read(o, 1000+o, laneA, false))
		}
		// After a crash during the rebuild, the commit still has the completions of the unread offsets.
		again := restarted(t, commitAlone(t, next, 4096), 5)
		both := newTracker(e.Offset)
		both.Restore(decoded(t, e), memory)
		for o := int64(40); o < 100; o++ {
			require.Equal(t, o < 80 && o != 50, again.Read(o, 1000+o, laneA, false), "offset %d", o)
			require.Equal(t, o < 80 && o != 50, both.Read(o, 1000+o, laneA, false), "offset %d", o)
		}
	})
}

func TestSetWithTooManySegmentsLosesOnlyTheHighest(t *testing.T) {
	set := &Set{TopicID: TopicID{1}, Fingerprint: 5}
	for i := range int64(12) {
		set.segments = append(set.segments, segment{from: 10 * i, to: 10*i + 10, horizon: Key{500, 0}})
	}
	metadata, cut := set.encodeLowest(4096)
	require.EqualValues(t, 10*maxSegments, cut)
	next := restarted(t, Encoded{Metadata: metadata}, 5)
	for o := range int64(120) {
		require.Equal(t, o < cut, next.Read(o, 400, laneA, false), "offset %d", o)
	}
}

func TestCommitMetadataStaysWithinSizeLimit(t *testing.T) {
	tr := newTracker(0)
	for o := range int64(3000) {
		tr.Read(o, o*7919%5000, uint64(o%3), false)
	}
	for d := range int64(5000) {
		for o := d * 4679 % 5000; o < 3000; o += 5000 {
			tr.Due(o, d)
			if o%5 != 0 && d < 4000 {
				tr.Complete(o, d)
			}
		}
	}
	log := new(memoryLog)
	for limit := 1500; limit >= -5; limit-- {
		e, fits := tryCommit(t, tr, log, limit, nil, 0)
		require.True(t, fits || limit < MinProgressLimit, "limit %d", limit)
		if fits {
			require.LessOrEqual(t, len(e.Metadata), limit)
			require.Equal(t, tr.Pending(), restored(load(t, e, log)).exact.restored.len(), "limit %d", limit)
		}
	}
}

// A change of rules may refuse a record that was pending before. The old horizon must not count it as already
// dead-lettered.
func TestRecordRefusedByNewConfigIsNotAssumedDeadLettered(t *testing.T) {
	const dues, before, after = 5, 1 << 32, 2 << 32
	tr := New(Options{TopicID: TopicID{1}, Fingerprint: before | dues})
	tr.Read(0, 1000, laneA, false)
	tr.Read(1, 10, laneA, true)
	finish(tr, 1, 10)
	next := restarted(t, commitByDueTime(t, tr), after|dues)
	require.False(t, next.Read(0, Refused, refusedLane, true))
	require.True(t, next.Read(1, 10, laneA, true), "the rules for due times are the same")

	again := restarted(t, commitAlone(t, restarted(t, commitByDueTime(t, tr), after|dues), 4096), after|dues)
	require.False(t, again.Read(0, Refused, refusedLane, true), "a restart before anything was read")
}
