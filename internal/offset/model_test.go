package offset

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

var worldFlag = flag.Int("offset.worlds", 60, "how many worlds the model test tries, a quarter with -short or under the race detector")

// TestCompletedSetMatchesModelInRandomHistories drives trackers through random histories of a partition, and compares them with a model
// that remembers everything.
func TestCompletedSetMatchesModelInRandomHistories(t *testing.T) {
	seed := testseed.Get(t)
	total := new(worldStats)
	worlds := *worldFlag
	if raced || testing.Short() {
		worlds /= 4
	}
	for i := range worlds {
		w := newWorld(t, rand.New(rand.NewPCG(seed, uint64(i))), total)
		for step := range w.steps {
			if err := w.step(); err != nil {
				require.NoError(t, err, "seed %d, world %d, step %d", seed, i, step)
			}
		}
	}
	t.Logf("%+v", total)
	require.Positive(t, total.Restarts)
	require.Positive(t, total.InRestore)
	require.Positive(t, total.RuleChanges)
	require.Positive(t, total.Transactions)
	require.Positive(t, total.Skipped)
	require.Positive(t, total.Early)
	require.Positive(t, total.SeveralSegments)
	require.Positive(t, total.ByDueTime)
	require.Positive(t, total.Converting)
	require.Positive(t, total.Linked)
	require.Positive(t, total.FallbackHolds)
}

// worldStats counts events, to check that a run covered every case.
type worldStats struct {
	Reads, Completions, Encodes, Restarts, InRestore, RuleChanges int
	Transactions, Skipped, Early, SeveralSegments, Also           int
	ByDueTime, Converting, Linked, FallbackHolds                  int
}

type world struct {
	test  *testing.T
	r     *rand.Rand
	steps int
	stats *worldStats

	log       []fact
	start     int64 // offset of log[0]
	completed map[int64]bool
	committed commit
	rules     uint64
	progress  memoryLog
	now       int64

	// The state of the current owner.
	t          *Tracker
	index      []flight // sorted by key
	sent       []flight
	done       map[int64]bool // found done or completed by the current owner
	before     map[int64]bool // the offsets that the restored commit says are done
	remembered map[int64]bool // the offsets that the restored memory says are done

	// The random settings of this run.
	limits           []int
	parked           map[int]bool
	burst            bool
	inOrder          bool // no record is completed before it is due
	maxDelay         int64
	ackOdds, refused float64
}

func newWorld(t *testing.T, r *rand.Rand, stats *worldStats) *world {
	w := &world{
		test: t, r: r, stats: stats, steps: 150 + r.IntN(250),
		start: []int64{0, 5, 4090, 1 << 40}[r.IntN(4)],
		now:   1_700_000_000_000, completed: map[int64]bool{},
		parked: map[int]bool{},
		burst:  r.IntN(4) == 0, inOrder: r.IntN(2) == 0,
		maxDelay: []int64{1, 100, 5000, 100_000}[r.IntN(4)],
		ackOdds:  []float64{0.02, 0.2, 0.5, 0.95}[r.IntN(4)],
		limits:   [][]int{{4096}, {4096, 600}, {0, 64, 90, 120, 200, 400, 1000}, {MinProgressLimit}}[r.IntN(4)],
	}
	if r.IntN(2) == 0 {
		w.refused = 0.05
	}
	for range r.IntN(4) {
		w.parked[r.IntN(7)] = true
	}
	w.committed = commit{Encoded: Encoded{Offset: w.start}, known: map[int64]bool{}}
	w.restart(nil)
	return w
}

func (w *world) fact(offset int64) fact {
	for int64(len(w.log)) <= offset-w.start {
		f := fact{
			exists: w.r.IntN(12) != 0, byRules: w.r.IntN(5) == 0,
			due: w.now + w.r.Int64N(w.maxDelay+1), target: w.r.IntN(7), key: w.r.Int32N(1000) - 1, listed: 4,
		}
		if w.burst {
			f.due = 1_700_000_000_000 + 1000*(1+w.r.Int64N(2))
		}
		if w.r.Float64() < w.refused {
			f.listed = uint64(w.r.IntN(4))
		}
		w.log = append(w.log, f)
	}
	return w.log[offset-w.start]
}

func (w *world) step() error {
	w.now += w.r.Int64N(200)
	var err error
	switch n := w.r.IntN(100); {
	case n < 40:
		err = w.read(w.r.IntN(40))
	case n < 42:
		err = w.read(w.r.IntN(2000))
	case n < 60:
		w.fire()
	case n < 75:
		w.acknowledge()
	case n < 80:
		err = w.transact()
	case n < 82 && !w.inOrder:
		w.forward()
	case n < 85:
		w.mistakes()
	case n < 96:
		err = w.encode()
	case n < 97:
		err = w.commitByDueTime()
	default:
		w.die()
	}
	if err == nil {
		err = w.t.verify()
	}
	if err == nil {
		err = w.verifyCounts()
	}
	return err
}

// encode checks an encoded commit against the model, and sometimes commits it.
func (w *world) encode() error {
	if err := w.judge(w.t.Snapshot(), w.known()); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	c, fits, err := w.commit(nil)
	if fits && w.r.IntN(3) > 0 {
		w.committed = c
	}
	return err
}

// commit returns a commit in which the records of batch are complete, and checks it and its fallback.
func (w *world) commit(batch []flight) (_ commit, fits bool, _ error) {
	w.stats.Encodes++
	c := commit{known: w.known()}
	var offsets []int64
	for _, f := range batch {
		offsets, c.known[f.offset] = append(offsets, f.offset), true
	}
	limit := w.limits[w.r.IntN(len(w.limits))]
	c.Encoded, fits = tryCommit(w.test, w.t, &w.progress, limit, offsets, w.now)
	switch {
	case !fits && limit >= MinProgressLimit && len(batch) == 0:
		return c, false, fmt.Errorf("no commit fits in %d characters", limit)
	case !fits:
		return c, false, nil
	case len(c.Metadata) > limit:
		return c, false, fmt.Errorf("%d characters for a limit of %d", len(c.Metadata), limit)
	case c.Offset != w.t.Low():
		return c, false, fmt.Errorf("encoded offset %d, low is %d", c.Offset, w.t.Low())
	}
	s := decoded(w.test, c.Encoded)
	if s.NeedsLoad() {
		w.stats.Linked++
	}
	if err := w.judge(w.decode(c), c.known); err != nil {
		return c, false, err
	}
	fallback := s.WithoutProgress(w.rules, w.now)
	if fallback.Hold != nil {
		w.stats.FallbackHolds++
	}
	if err := w.judge(fallback, c.known); err != nil {
		return c, false, fmt.Errorf("fallback: %w", err)
	}
	return c, true, nil
}

// transact encodes a commit as if some records in flight were complete. It then aborts, commits, or commits and crashes before it
// gets the answer.
func (w *world) transact() error {
	batch, rest := w.split()
	c, fits, err := w.commit(batch)
	if !fits || w.r.IntN(4) == 0 {
		return err
	}
	w.stats.Transactions++
	w.committed = c
	for _, f := range batch {
		w.completed[f.offset] = true
	}
	if w.r.IntN(10) == 0 {
		w.die()
		return nil
	}
	for _, f := range batch {
		w.complete(f)
	}
	w.sent = rest
	return nil
}

// commitByDueTime ends the owner like a member that has no progress topic.
func (w *world) commitByDueTime() error {
	if w.t.Restoring() {
		return nil
	}
	s := w.describeByDueTime()
	metadata, fits := s.encode(4096)
	if !fits {
		return nil
	}
	w.stats.ByDueTime++
	w.committed = commit{Encoded: Encoded{Offset: s.Offset, Metadata: metadata}, known: w.known()}
	if err := w.judge(w.decode(w.committed), w.committed.known); err != nil {
		return fmt.Errorf("by due time: %w", err)
	}
	w.die()
	return nil
}

// known returns the offsets that the current owner knows to be done.
func (w *world) known() map[int64]bool {
	known := map[int64]bool{}
	for o := range w.done {
		known[o] = true
	}
	for o := range w.before {
		if o >= w.t.Next() {
			known[o] = true
		}
	}
	return known
}

func (w *world) decode(c commit) *Set {
	if c.Metadata == "" {
		return nil
	}
	return load(w.test, c.Encoded, &w.progress)
}

func (w *world) id() TopicID { return TopicID{1, 2, 3} }

// judge checks that a set counts no pending record as done, and every known one as done or held.
func (w *world) judge(s *Set, known map[int64]bool) error {
	if len(s.segments) > 1 {
		w.stats.SeveralSegments++
	}
	for o := s.Offset; o < w.start+int64(len(w.log)); o++ {
		f := w.fact(o)
		v := f.under(w.rules)
		if !f.exists || s.Hold.Fate(o, v.due) == Kept {
			continue
		}
		switch isDone := says(s, o, v, f, w.rules); {
		case isDone && !known[o] && !w.completed[o]:
			return fmt.Errorf("LOST: offset %d is written as done", o)
		case !isDone && known[o]:
			return fmt.Errorf("offset %d is complete, and not in the set", o)
		}
	}
	return nil
}

// says reports whether a set counts a record as done for an owner with these rules.
func says(s *Set, offset int64, v timing, f fact, rules uint64) bool {
	switch {
	case s == nil:
		return false
	case s.exact != nil && offset < s.exact.end && s.exact.pending == nil:
		return contains(s.exact.tail, offset)
	case s.exact != nil && offset < s.exact.end:
		return !s.exact.pending.has(offset)
	case s.converting():
		return says(s.exact.unconverted.old, offset, v, f, rules)
	}
	for i := range s.segments {
		seg := &s.segments[i]
		otherRules := seg.rulesDiffer(v.due == Refused) || s.Fingerprint != rules
		if seg.says(offset, v, f, v.fromRules && otherRules) {
			return true
		}
	}
	return contains(s.skips, offset)
}

// die crashes the current owner. The next owner starts from the last commit.
func (w *world) die() {
	w.stats.Restarts++
	if w.t.Restoring() {
		w.stats.InRestore++
	}
	if w.t.Converting() {
		w.stats.Converting++
	}
	var memory *Set
	if w.r.IntN(3) == 0 {
		w.stats.Also++
		memory = w.t.Memory()
	}
	w.restart(memory)
}

func (w *world) restart(memory *Set) {
	if w.r.IntN(10) == 0 {
		w.rules++
		w.stats.RuleChanges++
	}
	set := w.decode(w.committed)
	known := w.committed.known
	if memory != nil {
		known = w.known()
		maps.Copy(known, w.committed.known)
	}
	before, remembered := map[int64]bool{}, map[int64]bool{}
	for o := range known {
		v, f := w.fact(o).under(w.rules), w.fact(o)
		if says(set, o, v, f, w.rules) || o < w.committed.Offset {
			before[o] = true
		}
		remembered[o] = says(memory, o, v, f, w.rules)
	}
	w.t = New(Options{TopicID: w.id(), Start: w.committed.Offset, Fingerprint: w.rules, Nonce: 7})
	w.t.Restore(set, memory)
	w.before, w.remembered, w.done = before, remembered, map[int64]bool{}
	w.index, w.sent = nil, nil
}

func (w *world) verifyCounts() error {
	if got, want := w.t.Pending(), len(w.index)+len(w.sent); got != want {
		return fmt.Errorf("%d pending, should be %d", got, want)
	}
	for _, f := range w.index {
		if f.offset < w.t.Low() {
			return fmt.Errorf("LOST: low %d has passed the pending %d", w.t.Low(), f.offset)
		}
	}
	for _, f := range w.sent {
		if f.offset < w.t.Low() {
			return fmt.Errorf("LOST: low %d has passed the unacknowledged %d", w.t.Low(), f.offset)
		}
	}
	if got, want := w.t.Above(), w.t.Next()-w.t.Low()-int64(w.t.Pending()); got != want {
		return fmt.Errorf("%d above, should be %d", got, want)
	}
	return nil
}

// FuzzTransactions reads records with due times from the input, and sends them in batches of any order.
//
//  1. A commit that fits lists a record as done exactly if it was in this batch or an earlier one.
//  2. A batch that does not fit leaves the tracker consistent.
func FuzzTransactions(f *testing.F) {
	f.Add([]byte{}, 4096)
	f.Add([]byte("\x09\x03\x07\x01\x08\x02\x06\x04\x05\x00\x21\x13\x42\x35\x11\x70"), 4096)
	f.Add(slices.Repeat([]byte("\x7f\x00\x33\x15\x62\x41\x0c"), 40), 160)
	f.Fuzz(func(t *testing.T, data []byte, limit int) {
		data, limit = data[:min(len(data), 1000)], limit%maxMetadata
		tr, log := New(Options{}), new(memoryLog)
		due := func(at int64) int64 { return int64(data[at] >> 2) }
		for at := range int64(len(data)) {
			tr.Read(at, due(at), laneA, false)
			tr.Due(at, due(at))
		}
		for round := range 4 {
			var batch []int64
			for at := range data {
				if int(data[(at*7+1)%len(data)])%4 == round {
					batch = append(batch, int64(at))
				}
			}
			e, fits := tryCommit(t, tr, log, limit, batch, 0)
			require.NoError(t, tr.verify())
			if !fits {
				continue
			}
			require.LessOrEqual(t, len(e.Metadata), limit)
			for _, at := range batch {
				tr.Complete(at, due(at))
			}
			next := restored(load(t, e, log))
			for at := range int64(len(data)) {
				require.Equal(t, !tr.IsPending(at), next.Read(at, due(at), laneA, false), "offset %d", at)
			}
		}
	})
}
