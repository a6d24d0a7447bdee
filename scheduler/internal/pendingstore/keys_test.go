package pendingstore

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/testing/testseed"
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

func TestQueueInLogOrderKnowsItsOldestKey(t *testing.T) {
	const assignedAt, records = 1_000_000, 2000
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	var s keyQueue
	var overdue, later []bucket.Key
	for i, at := range r.Perm(records) {
		k := bucket.Key{Due: r.Int64N(assignedAt * 5 / 4), Offset: int64(at)}
		s.push(k)
		if i == records/2 {
			s.reorder(sendOrder{logOrderBefore: assignedAt})
		}
		if k.Due < assignedAt {
			overdue = append(overdue, k)
		} else {
			later = append(later, k)
		}
	}
	slices.SortFunc(overdue, func(a, b bucket.Key) int { return cmp.Compare(a.Offset, b.Offset) })
	slices.SortFunc(later, compareKeys)
	cancelled := func(k bucket.Key) bool { return k.Offset%5 == 0 }
	s.deleteFunc(cancelled)
	require.Equal(t, slices.MinFunc(slices.DeleteFunc(slices.Clone(overdue), cancelled), compareKeys).Due, s.oldestDue())
	for want := slices.DeleteFunc(slices.Concat(overdue, later), cancelled); len(want) > 0; want = want[1:] {
		oldest := slices.MinFunc(want, compareKeys).Due
		require.LessOrEqual(t, s.oldestDue(), oldest)
		require.GreaterOrEqual(t, s.oldestDue(), oldest-max(assignedAt-oldest, 0)/32)
		require.Equal(t, want[:1], s.pop(1, nil))
	}
	require.Zero(t, s.Len())
	require.Zero(t, s.Bytes())
}
