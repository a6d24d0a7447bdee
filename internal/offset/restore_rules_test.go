package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// spreadLog has a record that is due last, and then alternates between early records and later ones, each in its own lane.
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
			tr.Due(at, due, l.lane(at))
		}
		if l.due(at) == due && complete {
			tr.Complete(at, due, l.lane(at))
		}
	}
}

func (l spreadLog) earlySent(t *testing.T) Encoded {
	t.Helper()
	tr := New(Options{Fingerprint: 1})
	l.read(tr, spreadRecords)
	l.dueAt(tr, 100, true)
	e, fits := tr.EncodeWhole(256, func() {})
	require.True(t, fits)
	return e
}

func restoredUnder(t *testing.T, fingerprint uint64, e Encoded) *Tracker {
	t.Helper()
	set, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	tr := New(Options{Start: e.Offset, Fingerprint: fingerprint})
	tr.Restore(set)
	return tr
}

func TestChangedSettingsThatAffectNoRecordDoNotFillTheCommit(t *testing.T) {
	const otherDues, otherRefusals = 2, 1<<32 | 1
	for fingerprint, log := range map[uint64]spreadLog{1: {}, otherDues: {}, otherRefusals: {fromRules: true}} {
		tr := restoredUnder(t, fingerprint, log.earlySent(t))
		early := log.read(tr, spreadRecords)
		log.dueAt(tr, 200, false)
		log.dueAt(tr, 300, true)
		e, fits := tr.EncodeWhole(256, func() {})
		require.True(t, fits, "fingerprint %x", fingerprint)

		next := restoredUnder(t, fingerprint, e)
		require.Equal(t, early, log.read(next, spreadRecords))
		require.False(t, next.Unsure())
	}
}

func TestChangedSettingsStayInDoubtUntilTheirRangeIsRead(t *testing.T) {
	log := spreadLog{}
	tr := restoredUnder(t, 2, log.earlySent(t))
	log.read(tr, 10)
	e, fits := tr.EncodeWhole(100, func() {})
	require.True(t, fits)

	next := restoredUnder(t, 2, e)
	log.read(next, 10)
	spreadLog{fromRules: true}.read(next, spreadRecords)
	require.True(t, next.Unsure())
}

func TestCutoffOfOtherSettingsIsNotRepeatedForAffectedRecords(t *testing.T) {
	log := spreadLog{fromRules: true}
	tr := restoredUnder(t, 2, log.earlySent(t))
	require.Empty(t, log.read(tr, spreadRecords))
	require.Nil(t, tr.predictionEncoder.besideRestored())
}
