package offset

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestPackedBacklogIsSmallAndMatchesSortedSlice(t *testing.T) {
	const n = 20_000
	r := rand.New(rand.NewPCG(testseed.Get(t), 9))
	var s keySet
	var model []Key
	for i := range int64(n) {
		k := Key{Due: 1<<40 + i, Offset: r.Int64N(n)}
		if i < 1500 {
			k = Key{Due: Refused, Offset: i}
		}
		s.insert(k)
		model = append(model, k)
	}
	s.compact()
	require.Less(t, s.bytes(), int64(6*n))

	for len(model) > 0 {
		i := r.IntN(len(model))
		k := model[i]
		require.Equal(t, i+1, s.countTo(k))
		require.False(t, s.insert(model[i/2]))
		var front leading
		for _, first := range model[:i] {
			front.add(&s, first)
		}
		show := s.hideFirst(front.n)
		require.Equal(t, k, s.min())
		require.Equal(t, []int64{k.Offset}, s.appendOffsets(nil, k))
		require.Equal(t, len(model)-i-1, s.countAfter(k))
		show()

		end := min(i+r.IntN(400), len(model))
		for _, gone := range model[i:end] {
			require.True(t, s.remove(gone))
		}
		s.compact()
		model = slices.Delete(model, i, end)
		require.NoError(t, s.verify())
		require.True(t, slices.Equal(model, s.all()))
	}
}
