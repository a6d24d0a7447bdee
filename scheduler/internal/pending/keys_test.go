package pending

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

func TestQueuePopsInOrderOfDueTimeThenOffset(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for name, due := range map[string]func(int64) int64{
		"ascending":  func(i int64) int64 { return i / 3 },
		"descending": func(i int64) int64 { return -i },
		"random":     func(int64) int64 { return r.Int64N(500) },
	} {
		var s keyQueue
		var want []bucket.Key
		pop := func(n int) {
			slices.SortFunc(want, func(a, b bucket.Key) int {
				return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Offset, b.Offset))
			})
			require.Equal(t, want[:n], s.pop(n, nil), name)
			want = want[n:]
			require.Len(t, want, s.Len(), name)
		}
		for i := range int64(20_000) {
			k := bucket.Key{Due: due(i), Offset: i}
			s.push(k)
			if want = append(want, k); i%2000 == 1999 {
				require.Less(t, len(s.runs), 20, name)
				pop(1 + r.IntN(1000))
			}
		}
		require.Less(t, s.Bytes(), int64(8*s.Len()), name)
		pop(len(want))
		require.Zero(t, s.Bytes(), name)
	}
}
