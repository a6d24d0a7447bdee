package offset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// assume calls Tracker.Assume for each record of a transaction's batch.
func (w *world) assume(batch []flight) {
	for _, f := range batch {
		w.t.Assume(f.offset, f.due, f.in)
		w.overtake(f)
	}
}

// transact encodes a commit as if some records in flight were complete. It then aborts, commits, or commits
// and crashes before it gets the answer.
func (w *world) transact() (fits bool, err error) {
	var batch, rest []flight
	for _, f := range w.sent {
		if w.parked[w.log[f.offset-w.start].target] || w.waits(f) || w.r.Float64() > w.ackOdds {
			rest = append(rest, f)
		} else {
			batch = append(batch, f)
		}
	}
	limit := w.limits[w.r.IntN(len(w.limits))]
	before := w.t.Encode(1 << 20)
	e, fits := w.t.EncodeWhole(limit, func() { w.assume(batch) })
	switch after := w.t.Encode(1 << 20); {
	case after != before:
		return false, fmt.Errorf("the tracker was changed from %+v to %+v", before, after)
	case !fits:
		return false, w.judge(w.t.Smallest(), commit{Encoded: before, known: w.known()}, 0)
	case len(e.Metadata) > limit, e.Metadata == "":
		return false, fmt.Errorf("%d characters for a limit of %d", len(e.Metadata), limit)
	case w.r.IntN(4) == 0:
		return true, nil
	}
	w.committed = commit{Encoded: e, rules: w.rules, known: w.known()}
	for _, f := range batch {
		w.completed[f.offset], w.committed.known[f.offset] = true, true
	}
	if err := w.judge(w.decode(w.committed), w.committed, 0); err != nil {
		return false, err
	}
	if w.r.IntN(10) == 0 {
		w.die()
		return true, nil
	}
	for _, f := range batch {
		w.complete(f)
	}
	w.t.Committed(e.Metadata, w.t.OwnCompletions())
	w.sent = rest
	return true, nil
}

// liveWithTransactions simulates a partition with random events and transactions. It counts the commits that did and did not fit.
func liveWithTransactions(t *testing.T, seed uint64, steps int) (fitted, refused int) {
	t.Helper()
	w := newWorld(rand.New(rand.NewPCG(seed, 5)))
	for step := range steps {
		err := w.step()
		if err == nil && w.r.IntN(3) == 0 {
			var fits bool
			if fits, err = w.transact(); fits {
				fitted++
			} else {
				refused++
			}
		}
		if err == nil {
			err = w.t.verify()
		}
		require.NoError(t, err, "seed %d, step %d", seed, step)
	}
	return fitted, refused
}

func TestTransactionalCommitListsExactlyTheCompletedRecords(t *testing.T) {
	var fitted, refused int
	for seed := range testseed.Range(t, uint64(*worldFlag/4)) {
		a, b := liveWithTransactions(t, seed, 150)
		fitted, refused = fitted+a, refused+b
	}
	require.Positive(t, fitted)
	require.Positive(t, refused)
}

// FuzzEncodeWhole reads records with due times from the input, and sends them in batches of any order.
//
//  1. A commit that fits lists a record as done exactly if it was in this batch or an earlier one.
//  2. A batch that does not fit leaves the tracker consistent.
func FuzzEncodeWhole(f *testing.F) {
	f.Add([]byte{}, 4096)
	f.Add([]byte("\x09\x03\x07\x01\x08\x02\x06\x04\x05\x00\x21\x13\x42\x35\x11\x70"), 4096)
	f.Add(slices.Repeat([]byte("\x7f\x00\x33\x15\x62\x41\x0c"), 40), 110)
	f.Fuzz(func(t *testing.T, data []byte, limit int) {
		data = data[:min(len(data), 1000)]
		tr := New(Options{})
		tr.SetFormat(DS2AllLanes)
		var all []flight
		for i, b := range data {
			f := flight{offset: int64(i), timing: timing{due: int64(b >> 2), lane: laneNames[b&3]}}
			tr.Read(f.offset, f.due, f.lane, false)
			all = append(all, f)
		}
		slices.SortFunc(all, func(a, b flight) int { return a.key().Compare(b.key()) })
		for _, f := range all {
			tr.Due(f.offset, f.due, f.lane)
		}
		for round := range 4 {
			inBatch := func(f flight) bool { return int(data[(int(f.offset)*7+1)%len(data)])%4 == round }
			batch := slices.DeleteFunc(slices.Clone(all), func(f flight) bool { return !inBatch(f) })
			e, fits := tr.EncodeWhole(limit, func() {
				for _, f := range batch {
					tr.Assume(f.offset, f.due, f.lane)
				}
			})
			require.NoError(t, tr.verify())
			if !fits {
				continue
			}
			require.LessOrEqual(t, len(e.Metadata), limit)
			s, err := Decode(e.Metadata, TopicID{}, e.Offset)
			require.NoError(t, err)
			for _, f := range all {
				done := f.offset < e.Offset || says(s, f.offset, f.timing, fact{}, 0)
				require.Equal(t, inBatch(f) || !tr.IsPending(f.offset), done, "offset %d", f.offset)
			}
			for _, f := range batch {
				tr.Complete(f.offset, f.due, f.lane)
			}
		}
	})
}

// A process with little memory sends the first records of a lagging lane before it has read the later ones. The commit needs
// a horizon for each of the two offset ranges: with only one, half of the later records would be exceptions.
func TestCommitDuringRebuildKeepsAllCompletedRecords(t *testing.T) {
	const n, limit = 6000, 512
	r := rand.New(rand.NewPCG(1, 2))
	all := make([]flight, n)
	for i := range all {
		all[i] = flight{offset: int64(i), timing: timing{due: r.Int64N(10_000), lane: laneNames[r.IntN(2)]}}
	}
	var tr *Tracker
	restart := func(s *Set) {
		tr = New(Options{Start: s.Offset})
		tr.Restore(s)
	}
	// step reads up to an offset, sends the records for which the callback returns true, and returns the commit.
	step := func(to int64, sends func(flight) bool) *Set {
		for _, f := range all[tr.Next():to] {
			tr.Read(f.offset, f.due, f.lane, false)
		}
		byDue := slices.SortedFunc(slices.Values(all[:to]), func(a, b flight) int { return a.key().Compare(b.key()) })
		for _, f := range byDue {
			if tr.Due(f.offset, f.due, f.lane); tr.IsPending(f.offset) && sends(f) {
				tr.Complete(f.offset, f.due, f.lane)
			}
		}
		e, fits := tr.EncodeWhole(limit, func() {})
		require.True(t, fits)
		s, err := Decode(e.Metadata, TopicID{}, e.Offset)
		require.NoError(t, err)
		for _, f := range all[e.Offset:to] {
			require.Equal(t, !tr.IsPending(f.offset), says(s, f.offset, f.timing, fact{}, 0), "offset %d", f.offset)
		}
		return s
	}
	restart(&Set{})
	restart(step(n, func(f flight) bool { return f.lane == laneNames[0] }))
	step(n/4, func(f flight) bool { return f.due < 5000 })
	step(n, func(flight) bool { return false })
	restart(tr.Smallest())
	step(n, func(f flight) bool { return f.due < 1000 })
}
