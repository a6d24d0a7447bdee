package offset

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// spreadLog has a record that is due last, and then alternates between early records and later ones, each in its own lane.
// In the stored commit "early-sent", only the early ones are complete.
type spreadLog struct{ fromRules bool }

const spreadRecords = 4000

func (spreadLog) due(at int64) int64 {
	switch {
	case at == 0:
		return 300
	case at%2 == 0:
		return 100
	}
	return 200
}

func (spreadLog) lane(at int64) uint64 { return uint64(at + 10) }

// read reads the offsets below end, and returns those that are done.
func (l spreadLog) read(tr *Tracker, end int64) (done []int64) {
	for at := tr.Next(); at < end; at++ {
		if tr.Read(at, l.due(at), l.lane(at), l.fromRules) {
			done = append(done, at)
		}
	}
	return done
}

func (l spreadLog) dueAt(tr *Tracker, due int64, complete bool) {
	for at := range int64(spreadRecords) {
		if l.due(at) == due {
			tr.Due(at, due)
		}
		if l.due(at) == due && complete {
			tr.Complete(at, due)
		}
	}
}

func restoredUnder(t *testing.T, fingerprint uint64, e Encoded) *Tracker {
	t.Helper()
	set, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	tr := New(Options{Start: e.Offset, Fingerprint: fingerprint})
	tr.Restore(set)
	return tr
}

func TestChangedSettingsThatAffectNoRecordRepeatNone(t *testing.T) {
	const otherDues, otherRefusals = 2, 1<<32 | 1
	for fingerprint, log := range map[uint64]spreadLog{1: {}, otherDues: {}, otherRefusals: {fromRules: true}} {
		tr := restoredUnder(t, fingerprint, stored(t, "early-sent"))
		early := log.read(tr, spreadRecords)
		log.dueAt(tr, 200, false)
		log.dueAt(tr, 300, true)
		require.Len(t, early, spreadRecords/2-1, "fingerprint %x", fingerprint)
		require.False(t, tr.Unsure())

		next := restoredUnder(t, fingerprint, commitAlone(t, tr, 1<<16))
		require.Equal(t, early, log.read(next, spreadRecords))
		require.False(t, next.Unsure())
	}
}

func TestChangedSettingsStayInDoubtUntilTheirRangeIsRead(t *testing.T) {
	log := spreadLog{}
	tr := restoredUnder(t, 2, stored(t, "early-sent"))
	log.read(tr, 10)

	next := restoredUnder(t, 2, commitAlone(t, tr, 4096))
	log.read(next, 10)
	spreadLog{fromRules: true}.read(next, spreadRecords)
	require.True(t, next.Unsure())
}

func TestCutoffOfOtherSettingsIsNotRepeatedForAffectedRecords(t *testing.T) {
	log := spreadLog{fromRules: true}
	tr := restoredUnder(t, 2, stored(t, "early-sent"))
	require.Empty(t, log.read(tr, spreadRecords))
	require.Empty(t, log.read(restoredUnder(t, 2, commitAlone(t, tr, 4096)), spreadRecords))
}

// The last commit of a clean stop may list every completed offset beside its cutoff.
func TestListInCommitByDueTimeStaysValidUnderNewRules(t *testing.T) {
	for _, listed := range []bool{false, true} {
		for _, fingerprint := range []uint64{1, 2} {
			after, wrong := restoredUnder(t, fingerprint, stored(t, fmt.Sprint("listed-at-stop:", listed))), 0
			for at := range int64(6000) {
				done, due := at > 0 && (at > 1000 || at*at%7 < 3), int64(20)
				if done == (fingerprint == 1) {
					due = 10
				}
				found := after.Read(at, due, 7, true)
				require.False(t, found && !done, "LOST: offset %d", at)
				if found != done {
					wrong++
				}
			}
			knows := listed || fingerprint == 1
			require.Equal(t, !knows, after.Unsure())
			require.Equal(t, !knows, wrong > 0)
		}
	}
}

// The partition returns to a member whose last commit failed, while the stored one is predicted and has other rules.
func TestConversionCommitsWhatOnlyMemoryKnew(t *testing.T) {
	log, predicted := spreadLog{}, stored(t, "early-sent")
	before := restoredUnder(t, 2, predicted)
	log.read(before, 10)
	finish(before, 1, log.due(1))

	tr := New(Options{Fingerprint: 2})
	tr.Restore(decoded(t, predicted), before.Memory())
	done := log.read(tr, 10)
	require.Contains(t, done, int64(1))
	require.Equal(t, done, log.read(restoredUnder(t, 2, commitAlone(t, tr, 4096)), 10))
}
