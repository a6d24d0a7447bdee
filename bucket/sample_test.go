package bucket

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestUnlimitedIndexSampleYieldsEveryRecordInDueRange(t *testing.T) {
	for seed := range testseed.Range(t, 20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 7))
			span := int64(2000) << r.IntN(20)
			x, model := New(), map[int64]Entry{}
			for offset := range int64(3000) {
				e := Entry{Due: t0 + r.Int64N(span), Offset: offset, Lane: r.Uint32N(3)}
				x.Add(e)
				model[offset] = e
				switch r.IntN(300) {
				case 0:
					x.Evict(r.Int64N(20_000), t0)
				case 1:
					x.Promote(r.IntN(200), t0+span, nil)
				case 2: // Pop only some of the records due in one second; more are added to that second later.
					for _, e := range x.PopDue(t0+span, r.IntN(50), nil) {
						delete(model, e.Offset)
					}
				}
			}
			from := (t0 + r.Int64N(span) - span/2) / 1000 * 1000
			to := from + (span+r.Int64N(span))/2000*1000
			var want, got []Entry
			for _, e := range model {
				if from <= e.Due && e.Due < to {
					want = append(want, e)
				}
			}
			require.True(t, x.Sample(Sampler{From: from, To: to, Limit: len(model), Record: func(e Entry, weight int) {
				got = append(got, slices.Repeat([]Entry{e}, weight)...)
			}}))
			for _, entries := range [][]Entry{want, got} {
				slices.SortFunc(entries, func(a, b Entry) int { return int(a.Offset - b.Offset) })
			}
			require.Equal(t, want, got)
		})
	}
}

func TestPartialIndexSampleEstimatesLaneSizesWithin10Percent(t *testing.T) {
	const n, limit = 60_000, 2000
	for name, x := range map[string]*Index{"near": New(), "far": farIndex()} {
		r := rand.New(rand.NewPCG(1, 7))
		for offset := range int64(n) {
			x.Add(Entry{Due: t0 + r.Int64N(20_000), Offset: offset, Lane: uint32(offset % 2)})
		}
		read, byLane := 0, [2]int{}
		require.False(t, x.Sample(Sampler{From: 0, To: 2 * t0 / 1000 * 1000, Limit: limit, Record: func(e Entry, weight int) {
			read, byLane[e.Lane] = read+1, byLane[e.Lane]+weight
		}}), name)
		require.LessOrEqual(t, read, limit, name)
		require.InEpsilonSlice(t, []int{n / 2, n / 2}, byLane[:], 0.1, name)
	}
}

func TestQueueIteratorYieldsOnlyEntriesNotYetPopped(t *testing.T) {
	var q Queue
	for i := range int64(5000) {
		q.Push(Key{Due: t0 + 7*i, Offset: i})
	}
	q.Pop(2500, nil)
	all := slices.Collect(q.All)
	require.Len(t, all, 2500)
	require.Equal(t, all, q.Pop(5000, nil))
}
