package offset

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed := testseed.Get(t)
	return rand.New(rand.NewPCG(seed, 0))
}

func TestOffsetSetBehavesLikeSortedSlice(t *testing.T) {
	r := seeded(t)
	for _, gap := range []int64{1, 2, 100, 3000, 100_000} {
		var s offsetSet
		var model []int64
		next := r.Int64N(10_000)
		for i := range 40_000 {
			if i/4000%2 == 0 || len(model) == 0 {
				next += 1 + r.Int64N(gap)
				s.add(next)
				model = append(model, next)
			} else {
				o := model[r.IntN(len(model))]
				switch r.IntN(4) {
				case 0:
					o = model[0]
				case 1:
					o = model[len(model)-1]
				case 2:
					o += r.Int64N(5000) - 2500
				}
				at, found := slices.BinarySearch(model, o)
				require.Equal(t, found, s.has(o))
				require.Equal(t, found, s.remove(o))
				if found {
					model = slices.Delete(model, at, at+1)
				}
			}
			if len(model) > 0 {
				require.Equal(t, model[0], s.min())
			}
			if i%500 == 0 {
				require.NoError(t, s.verify())
				from := next - r.Int64N(20_000)
				at, _ := slices.BinarySearch(model, from)
				require.Equal(t, int64(len(model)-at), s.countFrom(from))
			}
		}
	}
}

func TestOffsetRangesAreSortedAndMerged(t *testing.T) {
	r := seeded(t)
	for _, n := range []int{0, 1, 10, 511, 512, 5000} {
		for _, space := range []int64{8192, 1 << 20, 1 << 50} {
			base := r.Int64N(1 << 50)
			seen := map[int64]bool{}
			var offsets []int64
			for len(offsets) < n {
				if o := base + r.Int64N(space); !seen[o] {
					seen[o] = true
					offsets = append(offsets, o)
				}
			}
			spans := spansOf(slices.Clone(offsets))
			slices.Sort(offsets)
			var got []int64
			for i, sp := range spans {
				require.True(t, i == 0 || spans[i-1].to < sp.from)
				for o := sp.from; o < sp.to; o++ {
					got = append(got, o)
				}
			}
			require.Equal(t, len(offsets), len(got))
			require.True(t, slices.Equal(offsets, got))
		}
	}
}
