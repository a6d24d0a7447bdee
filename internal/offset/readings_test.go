package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func takeOver(t *testing.T, e Encoded, perKey bool) *Tracker {
	t.Helper()
	s, err := Decode(e.Metadata, TopicID{}, e.Offset)
	require.NoError(t, err)
	tr := New(Options{Start: e.Offset})
	tr.Restore(s)
	tr.ScopeNames(perKey, -1)
	return tr
}

func TestChangeOfDelayNameScopeAppliesOnlyToLaterOffsets(t *testing.T) {
	for seed := range testseed.Range(t, 20) {
		r := rand.New(rand.NewPCG(seed, 65))
		tr := New(Options{})
		tr.ScopeNames(false, -1)
		var perKey []bool
		for range 50 {
			current, _ := tr.Readings().Scope()
			for range r.IntN(3) {
				perKey = append(perKey, current)
			}
			for at, want := range perKey {
				require.Equal(t, want, tr.Readings().PerKey(int64(at)), "seed %d, offset %d", seed, at)
				tr.PinReadings(int64(at))
				tr.Read(int64(at), 1000, 7, false)
			}
			wanted := r.IntN(2) == 0
			tr = takeOver(t, commitAlone(t, tr, 4096), wanted)
			got, _ := tr.Readings().Scope()
			require.True(t, got == wanted || got && len(tr.Readings().changes) >= maxScopeChanges, "only too many changes keep the key scope")
			require.LessOrEqual(t, len(tr.Readings().changes), maxScopeChanges+1)
		}
	}
}

func TestOffsetsOlderThanNameScopeHistoryGetPerKeyScope(t *testing.T) {
	r := Readings{writer: currentWriter}
	for i := range int64(100) {
		r = r.with(i%2 == 0, 10*i, 10*i+5, -1)
		require.Equal(t, i%2 == 0, r.PerKey(10*i+5))
		require.Equal(t, i%2 == 1, r.PerKey(10*i+4))
	}
	require.True(t, r.PerKey(0), "a forgotten range has the scope that drops nothing")
}

func TestOffsetsReusedAfterLogTruncationGetCurrentNameScope(t *testing.T) {
	r := Readings{writer: currentWriter, perKey: true, changes: []int64{10, 20, 30}, pinnedEnd: 40, nullsFrom: 25}
	for end := range int64(45) {
		cut := r.below(end)
		for at := range int64(45) {
			require.Equal(t, at >= end || r.PerKey(at), cut.PerKey(at), "offset %d after a truncation at %d", at, end)
		}
		require.Equal(t, min(25, end), cut.NullsFrom())
	}
}

func TestUpgradeKeepsOldHeaderParsingForExistingOffsets(t *testing.T) {
	old := New(Options{})
	old.Read(0, 1000, 7, false)
	old.Read(1, Refused, 0, false)
	old.Complete(1, Refused)

	tr := takeOver(t, commitByDueTime(t, old), true)
	require.False(t, tr.Readings().Known())
	tr = takeOver(t, commitAlone(t, tr, 4096), true)
	tr.ScopeNames(true, 9)
	tr = takeOver(t, commitAlone(t, tr, 4096), true)

	perKey, from := tr.Readings().Scope()
	require.True(t, perKey)
	require.EqualValues(t, 9, from, "the old release may have applied any cancel in the log")
	require.EqualValues(t, 2, tr.Readings().NullsFrom())
}

// nullTimers returns a tracker with n records that have null headers. Every third is pending, cancelled or delivered.
func nullTimers(n int64) *Tracker {
	tr := New(Options{})
	tr.ScopeNames(false, -1)
	for at := range n {
		tr.MarkNull(at)
		switch tr.Read(at, []int64{9000, 9000, 100}[at%3], 7, false); at % 3 {
		case 1:
			tr.Cancel(at)
		case 2:
			tr.Due(at, 100)
			tr.Complete(at, 100)
		}
	}
	return tr
}

// requireNullTimers requires that a commit gives the state of nullTimers(n). A rebuild learns of cancels from the log.
func requireNullTimers(t *testing.T, metadata string, n int64) *Set {
	t.Helper()
	s, err := Decode(metadata, TopicID{}, 0)
	require.NoError(t, err)
	require.Equal(t, n, s.readings.nullsEnd)
	tr := New(Options{})
	tr.Restore(load(t, Encoded{Metadata: metadata}, new(memoryLog)))
	for at := range n {
		done := tr.Read(at, []int64{9000, 9000, 100}[at%3], 7, false)
		if at%3 != 1 {
			require.Equal(t, at%3 == 2, done, "offset %d", at)
		}
	}
	return s
}

func TestCommitKeepsRecordsWithNullHeadersPending(t *testing.T) {
	require.Nil(t, requireNullTimers(t, stored(t, "null-timers").Metadata, 6147).Hold)
	require.Nil(t, requireNullTimers(t, commitAlone(t, nullTimers(30), 4096).Metadata, 30).Hold)
}

// The commits are of nullTimers, in the form that release 1.0.0 stores.
func TestStoredListsAndHoldsForNullHeadersAreIgnored(t *testing.T) {
	const head = "ds1.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAGRhZXIA"
	for name, c := range map[string]struct {
		rest    string
		records int64
		hold    *Hold
	}{
		"lists": {"AxgAAQAH6B4AAACBwAAAAQQAABQAHsgBOgERAEmSJAkoAR0ABAAAAAAAAAAA____________AQERANu2bRvc2AH7", 30, nil},
		"lists, exact": {
			"BBgAAQAH6B4AAACBwAAAAQQAABQAHsgBOgERAEmSJAkYAB4AyAAAAAAEAcD_____v04AAREB27ZtGygBHQAEAAAAAAAAAAD___________8BAREA27ZtG6uD_t8", 30, nil,
		},
		"hold": {"EgCGYOgHAAAYAAEA6DCDAAABgcD______78DAAEEAAAEAIMwyAGEYJCcGFY", 6147, nil},
		"hold beside a real one": {
			"EgCGYOgHAAAYAAEA6DCDAAADgcD_p6CggMADAAEEAAAMAIMwyAGEYAABAAAAAAAAALf-_________wH___________8BDu07-w", 6147, &Hold{From: 1, Below: 2, Due: 5},
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.hold, requireNullTimers(t, head+c.rest, c.records).Hold)
		})
	}
}

func FuzzReadings(f *testing.F) {
	f.Add([]byte{0, 9, 3, 5, 2, 2, 4, 1})
	f.Add([]byte{readingsHolds | readingsRealHold, 9, 3, 5, 2, 0, 0, 2, 2, 0, 0})
	f.Add([]byte{0, 1, 0, 0, 0, 200})
	f.Fuzz(func(t *testing.T, payload []byte) {
		lanes := lanesOf(append([]byte{readingsVersion}, payload[:min(len(payload), 200)]...), 0)
		written := Set{readings: Readings{writer: currentWriter}, segments: []segment{{to: 1, horizon: noKey, lanes: lanes}}}
		metadata, _ := written.encodePlain(4096)
		s, err := Decode(metadata, TopicID{}, 0)
		if err != nil {
			require.ErrorIs(t, err, ErrDamaged)
			return
		}
		metadata, _ = s.encode(4096)
		again, err := Decode(metadata, TopicID{}, 0)
		require.NoError(t, err)
		for at := range int64(300) {
			require.Equal(t, s.readings.PerKey(at), again.readings.PerKey(at))
		}
		require.Equal(t, s.readings.nullsFrom, again.readings.nullsFrom)
	})
}
