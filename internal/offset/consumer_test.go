package offset

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// consumerTurn is one owner of a partition. It reads up to next, finishes some records, and commits.
func consumerTurn(r *rand.Rand, earlier *Set, next int64, limit int) (_ Encoded, finished map[int64]bool) {
	finished = map[int64]bool{}
	var pending []int64
	done, odds := int64(-1), []float64{0, 0.01, 0.5, 0.99}[r.IntN(4)]
	for at := earlier.Offset; at < next; at++ {
		if earlier.FinishedInOrder(at) || r.Float64() < odds {
			finished[at], done = true, at
		} else {
			pending = append(pending, at)
		}
	}
	if r.IntN(4) == 0 { // After a truncation, done may be a pending offset.
		done += r.Int64N(next - max(done, earlier.Offset-1))
	}
	start := append(pending, next)[0]
	return EncodeInOrder(Options{Start: start}, pending, done, next, earlier, limit), finished
}

// A commit is right below some offset, and lists nothing from there on. It stops short only if it is full.
func TestConsumerCommitListsFinishedOffsetsUntilItIsFull(t *testing.T) {
	const end = 4000
	var whole, full, repeated int
	for seed := range testseed.Range(t, 40) {
		r := rand.New(rand.NewPCG(seed, 9))
		earlier := new(Set)
		for range 12 {
			limit := []int{0, 70, 150, 400, 4096, 4096, 4096}[r.IntN(7)]
			next := earlier.Offset + r.Int64N(end-earlier.Offset+1)
			e, finished := consumerTurn(r, earlier, next, limit)
			require.LessOrEqual(t, len(e.Metadata), limit)
			set := &Set{Offset: e.Offset}
			if limit > 0 {
				set = decoded(t, e)
			}
			byTracker := restored(set) // This is how release 1.1.0 reads the commit.
			var omitted bool
			for at := earlier.Offset; at < end; at++ {
				want := finished[at] || at >= next && earlier.FinishedInOrder(at)
				got := at < e.Offset || set.FinishedInOrder(at)
				if got && (!want || omitted) || got != byTracker.Read(at, Refused, 0, false) {
					require.Failf(t, "wrong commit", "seed %d, offset %d: finished %t, listed %t", seed, at, want, got)
				}
				omitted = omitted || want && !got
				if got && at >= next {
					repeated++
				}
			}
			if omitted {
				full++
				require.True(t, len(e.Metadata) > limit-50 || len(set.segments) == maxSegments, "seed %d: %d of %d characters", seed, len(e.Metadata), limit)
			} else {
				whole++
			}
			earlier = set
		}
	}
	require.Positive(t, whole)
	require.Positive(t, full)
	require.Positive(t, repeated)
}

func TestSchedulersCommitFinishesNoRecordOfAConsumer(t *testing.T) {
	tr := newTracker(0)
	tr.Read(0, 9000, laneA, false)
	tr.Read(1, 100, laneA, false)
	finish(tr, 1, 100)
	for _, e := range []Encoded{commitAlone(t, tr, 4096), commitByDueTime(t, tr)} {
		set := decoded(t, e)
		require.False(t, set.FinishedInOrder(0))
		require.False(t, decoded(t, EncodeInOrder(Options{}, nil, -1, 0, set, 4096)).FinishedInOrder(0))
	}
}
