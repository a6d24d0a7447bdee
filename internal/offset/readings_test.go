package offset

import (
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func withBody(version string, body []byte) string {
	return version + encoding.EncodeToString(binary.LittleEndian.AppendUint32(body, crc32.Checksum(body, castagnoli)))
}

// withoutReadings decodes a commit without the tag in its nonce, so that only what release 0.2.0 understands counts.
func withoutReadings(t *testing.T, e Encoded) *Set {
	t.Helper()
	body, err := unwrap(e.Metadata)
	require.NoError(t, err)
	binary.LittleEndian.PutUint64(body[headerBytes-8:], 99)
	s, err := Decode(withBody(e.Metadata[:len(prefix)], body), TopicID{}, e.Offset)
	require.NoError(t, err)
	return s
}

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
			tr = takeOver(t, tr.Encode(4096), wanted)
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
	old.Complete(1, Refused, 0)

	tr := takeOver(t, old.Encode(4096), true)
	require.False(t, tr.Readings().Known())
	tr = takeOver(t, tr.Encode(4096), true)
	tr.ScopeNames(true, 9)
	tr = takeOver(t, tr.Encode(4096), true)

	perKey, from := tr.Readings().Scope()
	require.True(t, perKey)
	require.EqualValues(t, 9, from, "the old release may have applied any cancel in the log")
	require.EqualValues(t, 2, tr.Readings().NullsFrom())
}

// nullTimers returns a tracker with n records that have null headers. Every third is pending, cancelled or delivered.
func nullTimers(n int64, exact bool) *Tracker {
	tr := New(Options{})
	tr.ScopeNames(false, -1)
	if exact {
		tr.Journal().NextWrite(4096, 0, time.Hour)
		tr.UseExact()
	}
	for at := range n {
		tr.MarkNull(at, 500)
		switch tr.Read(at, []int64{9000, 9000, 100}[at%3], 7, false); at % 3 {
		case 1:
			tr.Cancel(at)
		case 2:
			tr.Due(at, 100, 7)
			tr.Complete(at, 100, 7)
		}
	}
	return tr
}

func TestDowngradeDoesNotSkipPendingRecordsWithNullHeaders(t *testing.T) {
	for _, exact := range []bool{false, true} {
		tr := nullTimers(30, exact)
		tr.Due(0, 9000, 7)
		var e Encoded
		var fits bool
		if exact {
			e, fits = tr.Journal().Encode(4096, []int64{0}, 1000)
		} else {
			e, fits = tr.EncodeWhole(4096, func() { tr.Assume(0, 9000, 7) })
		}
		require.True(t, fits)

		s := withoutReadings(t, e)
		require.Nil(t, s.Hold)
		old := New(Options{})
		old.Restore(s)
		for at := range int64(30) {
			due := Refused
			if at%3 == 1 { // A cancelled record may have no null header itself.
				due = 9999
			}
			require.Equal(t, at == 0 || at%3 != 0, old.Read(at, due, 7, false), "exact %v, offset %d", exact, at)
		}
	}
}

func TestDowngradeAwaitsOperatorIfManyRecordsHaveNullHeaders(t *testing.T) {
	const n = 3 * (maxListedRuns + 1)
	tr := nullTimers(n, false)
	own := &Hold{From: 1, Below: 2, Due: 5}
	tr.SetHold(own)
	e := tr.Encode(4096)
	require.Zero(t, e.Dropped)

	for range 2 { // The second commit is written before anything is read again.
		require.Equal(t, &Hold{From: 0, Below: n, Due: 500}, withoutReadings(t, e).Hold)
		s, err := Decode(e.Metadata, TopicID{}, e.Offset)
		require.NoError(t, err)
		require.Equal(t, own, s.Hold)
		tr = takeOver(t, e, false)
		tr.SetHold(s.Hold)
		e = tr.Encode(4096)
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
