package offset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestOffsetSetFindsEveryGap(t *testing.T) {
	for seed := range testseed.Range(t, 100) {
		r := rand.New(rand.NewPCG(seed, 1))
		var s offsetSet
		var all []int64
		at := r.Int64N(10_000)
		for range r.IntN(12) {
			at += []int64{0, 1, 100, pageSize - 1, pageSize, 3 * pageSize}[r.IntN(6)]
			step := []int64{1, 2, 50}[r.IntN(3)]
			for range r.IntN(300) {
				s.add(at)
				all, at = append(all, at), at+1+r.Int64N(step)
			}
		}
		odds := r.Float64() * float64(r.IntN(2))
		all = slices.DeleteFunc(all, func(o int64) bool { return r.Float64() < odds && s.remove(o) })
		if s.len() > 0 {
			s.min() // min advances page.first, which gaps must handle.
		}
		from, to := r.Int64N(at+1)*r.Int64N(2), at+r.Int64N(2*pageSize)
		var want []span
		for o := from; o < to; o++ {
			if _, pending := slices.BinarySearch(all, o); !pending {
				if n := len(want); n > 0 && want[n-1].to == o {
					want[n-1].to++
				} else {
					want = append(want, span{o, o + 1})
				}
			}
		}
		require.Equal(t, want, slices.Collect(s.gaps(from, to)), "seed %d", seed)
	}
}

// skipRecord is a delayed record, or a cancel. The field victim is the offset of the record that a cancel removes.
type skipRecord struct{ offset, due, victim int64 }

// skipWorld simulates a log with cancels and long gaps, and an owner that skips what its commits list as complete.
type skipWorld struct {
	t    *testing.T
	r    *rand.Rand
	now  int64
	log  []skipRecord
	end  int64
	sent map[int64]bool

	cancelOdds float64
	cancelled  map[int64]bool
	tracker    *Tracker
	progress   memoryLog
	index      []skipRecord
	read       int // records of the log that the owner has passed
	skipped    int
}

func (w *skipWorld) produce() {
	for range w.r.IntN(30) {
		rec := skipRecord{offset: w.end, due: w.now + 1 + w.r.Int64N(10), victim: -1}
		switch n := len(w.log); {
		case n > 0 && w.r.Float64() < w.cancelOdds:
			rec.victim = w.log[n-1-w.r.IntN(min(n, 300))].offset
			w.cancelled[rec.victim] = true
		case w.r.IntN(40) == 0:
			rec.due += w.r.Int64N(3000)
		}
		w.log, w.end = append(w.log, rec), w.end+1
		if w.r.IntN(50) == 0 {
			w.end += pageSize
		}
	}
}

func (w *skipWorld) readUpTo(n int) {
	for ; w.read < n; w.read++ {
		switch rec := w.log[w.read]; {
		case rec.offset < w.tracker.Next():
		case w.tracker.SkipTo(rec.offset) > rec.offset:
			w.skipped++
		case rec.victim >= 0:
			w.tracker.MarkEffect(rec.offset)
			w.tracker.Cancel(rec.victim)
			w.tracker.Advance(rec.offset + 1)
		case !w.tracker.Read(rec.offset, rec.due, 7, false):
			w.index = append(w.index, rec)
		}
	}
	if n == len(w.log) {
		w.tracker.Advance(w.end)
	}
}

func (w *skipWorld) send() {
	w.readUpTo(len(w.log))
	slices.SortFunc(w.index, func(a, b skipRecord) int { return Key{a.due, a.offset}.Compare(Key{b.due, b.offset}) })
	for ; len(w.index) > 0 && w.index[0].due <= w.now; w.index = w.index[1:] {
		rec := w.index[0]
		if w.tracker.Due(rec.offset, rec.due); !w.tracker.IsPending(rec.offset) {
			continue
		}
		if w.sent[rec.offset] || w.cancelled[rec.offset] {
			w.t.Fatalf("offset %d is sent: already sent %t, cancelled %t", rec.offset, w.sent[rec.offset], w.cancelled[rec.offset])
		}
		w.sent[rec.offset] = true
		w.tracker.Complete(rec.offset, rec.due)
	}
}

func (w *skipWorld) restart(limit int) {
	e := commitExactly(w.t, w.tracker, &w.progress, limit)
	require.Equal(w.t, 1, Version(e.Metadata))
	w.tracker, w.index, w.read = restored(load(w.t, e, &w.progress)), nil, 0
}

func TestSkippingLosesNoRecordAcrossRandomRestarts(t *testing.T) {
	skipped := map[float64]int{}
	for seed := range testseed.Range(t, 60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			w := &skipWorld{
				t: t, r: r, sent: map[int64]bool{}, cancelled: map[int64]bool{}, tracker: New(Options{}),
				cancelOdds: []float64{0, 0.003, 0.3}[seed%3],
			}
			limit := []int{800, 4096}[r.IntN(2)]
			for range 300 {
				w.now += r.Int64N(10)
				w.produce()
				w.send()
				if r.IntN(10) == 0 {
					w.restart(limit)
					if r.IntN(3) == 0 { // Restart again in the middle of the rebuild.
						w.readUpTo(r.IntN(len(w.log) + 1))
						w.restart(limit)
					}
				}
			}
			w.now += 10_000
			w.send()
			for _, rec := range w.log {
				if rec.victim < 0 && !w.sent[rec.offset] && !w.cancelled[rec.offset] {
					t.Fatalf("offset %d is lost", rec.offset)
				}
			}
			skipped[w.cancelOdds] += w.skipped
		})
	}
	for odds, n := range skipped {
		require.Greater(t, n, 10_000, "with cancel odds %v", odds)
	}
}

// The stored commits "skips:N" have read 100,000 offsets, of which only N is pending.
func TestRereadingFromBelowCommittedOffsetIgnoresSkipRanges(t *testing.T) {
	tracker := New(Options{})
	tracker.Restore(decoded(t, stored(t, "skips:50")))
	require.EqualValues(t, 60, tracker.SkipTo(60), "it may cancel an offset below 50")
	require.False(t, tracker.Read(50, 1000, 7, false))
	require.True(t, tracker.Read(60, 1000, 7, false))
	require.Empty(t, commitOf(t, tracker, 4096).skips)
}

func TestTruncationShortensSkippedOffsetRanges(t *testing.T) {
	tracker := New(Options{})
	tracker.Restore(decoded(t, stored(t, "skips:0")).Below(70_000))
	require.EqualValues(t, 69_999, tracker.Skippable())
	require.EqualValues(t, 70_000, tracker.SkipTo(1))
	require.False(t, tracker.Read(70_000, 1000, 7, false))
}

func TestSkipperPassesOnlyCompletedOffsets(t *testing.T) {
	before := New(Options{})
	for at := range int64(6) {
		before.Read(at, 2000, 7, false)
	}
	for _, at := range []int64{1, 2, 4, 5} {
		before.Complete(at, 2000)
	}
	log := new(memoryLog)
	tr := New(Options{})
	tr.Restore(load(t, commitExactly(t, before, log, 4096), log))

	skipTo := tr.Skipper()
	require.NotNil(t, skipTo)
	for from, want := range []int64{0, 3, 3, 3, 6, 6, 6, 7} {
		require.Equal(t, want, skipTo(int64(from)), "from offset %d", from)
	}
}

func TestSkipRangesStayCompleteInLaterCommits(t *testing.T) {
	for _, readTo := range []int64{0, 1, 50_000, 100_000} {
		tracker := restored(decoded(t, stored(t, "skips:0")))
		if readTo > 0 {
			tracker.Read(0, 1000, 7, false)
			tracker.Advance(readTo)
		}
		e := commitAlone(t, tracker, 4096)
		for _, set := range []*Set{decoded(t, e), asFallback(t, e)} {
			next := restored(set)
			require.False(t, next.Read(0, 1000, 7, false))
			for _, at := range []int64{1, 49_999, 50_000, 99_999} {
				require.True(t, next.Read(at, 5000, 7, false), "offset %d, after reading to %d", at, readTo)
			}
			require.False(t, next.Read(100_000, 1000, 7, false))
		}
	}
}
