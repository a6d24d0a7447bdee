package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// trackerOf has a record for each letter, due in offset order: d is done, p is pending and not due, and w is due and waits in
// another lane.
func trackerOf(records string) *Tracker {
	tr := New(Options{})
	for i, state := range records {
		at := int64(i)
		switch state {
		case 'p':
			tr.Read(at, 9000, 7, false)
		case 'w':
			tr.Read(at, at, 8, false)
			tr.Due(at, at)
		default:
			tr.Read(at, at, 7, false)
			tr.Due(at, at)
			tr.Complete(at, at)
		}
	}
	return tr
}

func listedSet(t *testing.T, records string) *Set {
	log := new(memoryLog)
	return load(t, commitExactly(t, trackerOf(records), log, MinProgressLimit), log)
}

// predictedSet is the commit by due time of trackerOf(records).
func predictedSet(t *testing.T, records string) *Set {
	return decoded(t, stored(t, "records:"+records))
}

func TestCompareOrdersCommitsOfEitherForm(t *testing.T) {
	reversed := map[Order]Order{Ahead: Behind, Behind: Ahead, Diverged: Diverged}
	for _, c := range []struct {
		name, ours, theirs string
		want               Order
	}{
		{"equal", "pdpd", "pdpd", Same},
		{"nothing done", "", "", Same},
		{"a later record is done", "pdpd", "pdpp", Ahead},
		{"the watermark has passed everything", "dddd", "pdpd", Ahead},
		{"a lagging target has caught up", "pddd", "pdwd", Ahead},
		{"each has sent other records", "ddpp", "pdpd", Diverged},
	} {
		for form, set := range map[string]func(*testing.T, string) *Set{"listed": listedSet, "predicted": predictedSet} {
			ours, theirs := set(t, c.ours), set(t, c.theirs)
			require.Equal(t, c.want, ours.Compare(theirs), "%s, %s", c.name, form)
			require.Equal(t, reversed[c.want], theirs.Compare(ours), "%s, %s", c.name, form)
		}
	}
	require.Equal(t, Ahead, listedSet(t, "pdpd").Compare(predictedSet(t, "pdpp")))
	require.Equal(t, Ahead, listedSet(t, "pdpp").Compare(listedSet(t, "pd")), "reading on breaks a tie")
	require.Equal(t, Ahead, listedSet(t, "pdd").Compare(listedSet(t, "pdppp")), "reading on does not outweigh a delivery")
}

func TestOnlyListsOfCompletedOffsetsProveAConflict(t *testing.T) {
	require.True(t, listedSet(t, "pdp").ConflictsWith(listedSet(t, "ppd")))
	require.False(t, listedSet(t, "pdd").ConflictsWith(listedSet(t, "ppd")))
	require.False(t, listedSet(t, "pdp").ConflictsWith(listedSet(t, "pdppp")))
	require.False(t, listedSet(t, "pdp").ConflictsWith(predictedSet(t, "ppd")))
	require.False(t, predictedSet(t, "pdp").ConflictsWith(listedSet(t, "ppd")))
}

func TestCompareCountsHeldRecordsBelowTheWatermarkAsPending(t *testing.T) {
	held := listedSet(t, "dddd")
	held.Hold = &Hold{Below: 4, Due: Everything}
	require.Equal(t, Behind, held.Compare(listedSet(t, "dppp")))
}

func TestCompareOfListedSetsMatchesModel(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 52))
	random := func() []byte {
		records := make([]byte, r.IntN(7))
		for i := range records {
			records[i] = "dp"[r.IntN(2)]
		}
		return records
	}
	sentMore := func(a, b []byte) bool {
		for i := range a {
			if a[i] == 'd' && (i >= len(b) || b[i] != 'd') {
				return true
			}
		}
		return false
	}
	for range 2000 {
		a, b := random(), random()
		got := listedSet(t, string(a)).Compare(listedSet(t, string(b)))
		if sentMore(a, b) || sentMore(b, a) {
			require.Equal(t, []bool{sentMore(a, b), sentMore(b, a)}, []bool{got&Ahead != 0, got&Behind != 0}, "%s and %s", a, b)
		} else {
			require.NotEqual(t, Diverged, got, "%s and %s", a, b)
		}
	}
}

// judgedAhead is like predictedSet, for an owner whose scan has found a copy beyond all the records. That hides how far it has read.
// After the records it has read further ones, which are all due at 0.
func judgedAhead(t *testing.T, records, further string) *Set {
	set := decoded(t, stored(t, "judged-ahead:"+records+"+"+further))
	require.EqualValues(t, 101, set.Reached())
	return set
}

func TestCompareCountsUnreadRecordsAsPending(t *testing.T) {
	for _, c := range []struct{ name, first, further string }{
		{"a further record is done", "pwd", "d"},
		{"a further record waits", "pwd", "wd"},
		{"an earlier record is done too", "pdd", "wd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := judgedAhead(t, "pwd", "")
			after := judgedAhead(t, c.first, c.further)
			require.Equal(t, Ahead, after.Compare(before))
			require.Equal(t, Behind, before.Compare(after))
		})
	}
}

func TestCompareFindsRecordsDoneBeyondTheOthersEnd(t *testing.T) {
	further := judgedAhead(t, "pwd", "d")
	earlier := judgedAhead(t, "pdd", "")
	require.Equal(t, Diverged, further.Compare(earlier))
}

// Only the record at offset 2 can tell whether the other group has sent something that ours has not.
func TestCompareCannotOrderLaneThatOnlyOneCommitNames(t *testing.T) {
	const backlog = "wwwwwwwwd"
	theirs := judgedAhead(t, "pwdd", "")
	sent := judgedAhead(t, "pwdd", backlog)
	unsent := judgedAhead(t, "pwwd", backlog)
	require.Equal(t, sent, unsent)
	require.NotZero(t, theirs.Compare(unsent)&Ahead)
}

func TestCompareOrdersCommitsWithSeveralSegments(t *testing.T) {
	set := func(first, second span) *Set {
		return &Set{segments: []segment{
			{from: 0, to: 10, horizon: Key{Due: 5}, pending: []span{first}},
			{from: 10, to: 20, horizon: Key{Due: 9}, pending: []span{second}},
		}}
	}
	before := set(span{0, 4}, span{10, 14})
	after := set(span{0, 2}, span{10, 14})
	require.Equal(t, Ahead, after.Compare(before))
	require.Equal(t, Behind, before.Compare(after))
	require.Equal(t, Diverged, after.Compare(set(span{0, 4}, span{10, 12})))
}
