package pendingstore

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

// checkStrict requires that a strict lane's records are in due order along its queues.
func (m *model) checkStrict(l *Lane) {
	if !l.strict.on || m.overtakes {
		return
	}
	var keys []bucket.Key
	add := func(entries []bucket.Entry) {
		for _, e := range entries {
			keys = append(keys, e.Key())
		}
	}
	add(l.ready.front)
	add(l.ready.rest[l.ready.head:])
	add(slices.SortedFunc(slices.Values(l.evicted.refetched), l.order.compare))
	add(m.due.refetching.ties[l.tieOf(anyDue)])
	keys = append(keys, slices.SortedFunc(l.evicted.keys.all, compareKeys)...)
	add(l.evicted.tail)
	require.True(m.t, slices.IsSortedFunc(keys, compareKeys), "lane %+v is out of order", l.laneName)
}

func (m *model) sentInDueOrder() bool {
	return slices.IsSortedFunc(m.order, func(a, b int64) int {
		return cmp.Or(cmp.Compare(m.requests[a].Due, m.requests[b].Due), cmp.Compare(a, b))
	})
}

func newStrictModel(t *testing.T) *model {
	m := newModel(t, 256<<10)
	m.keepDueOrder()
	m.SetTime(60_000, 0)
	return m
}

func TestStrictLaneSendsScatteredBacklogBeyondMemoryInDueOrder(t *testing.T) {
	const records, fit = 600, 25
	m := newStrictModel(t)
	r := rand.New(rand.NewPCG(1, 2))
	for range records {
		m.add("a", r.Int64N(60_000), 10_000)
	}
	passes := 0
	for ; m.Offsets().Pending() > 0; passes++ {
		require.Less(t, passes, 4*records/fit, "a pass must fill much of the memory")
		m.turn(faults{}, maxPrefetch)
	}
	require.True(t, m.sentInDueOrder())
}

func TestOverdueRecordsAreSortedInWhileTargetFails(t *testing.T) {
	for name, size := range map[string]int{"within memory": 10, "beyond memory": 2000} {
		t.Run(name, func(t *testing.T) {
			m := newStrictModel(t)
			r := rand.New(rand.NewPCG(1, 2))
			for range 20 {
				for range 30 {
					m.add("a", r.Int64N(60_000), size)
				}
				m.turn(faults{refuse: true}, maxPrefetch)
			}
			m.finish()
			require.True(t, m.sentInDueOrder())
		})
	}
}

func TestStrictLaneDropsNoDuePayloadOnceKafkaDeletesPendingRecords(t *testing.T) {
	const deleted = 10
	m := newStrictModel(t)
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 300 {
		due := 1000 + r.Int64N(50_000)
		if i < deleted { // These keep their payloads.
			due = int64(i)
		}
		m.add("a", due, 5000)
	}
	m.add("tomorrow", msPerDay, 10)
	m.SetLogStart(deleted)
	m.PinPayloads(true)
	evicted := m.evictions
	for passes := 0; m.Offsets().Pending() > 1; passes++ {
		require.Less(t, passes, 60, "the lane has stalled")
		m.turn(faults{}, maxPrefetch)
	}
	require.InDelta(t, float64(evicted), float64(m.evictions), 0)
	for at, why := range m.completed {
		require.Equal(t, Delivered, why, "offset %d", at)
	}
}
