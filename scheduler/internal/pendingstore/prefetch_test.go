package pendingstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

const hourMs = 3_600_000

// addEvicted adds n records of a size without their payloads, due at intervals of step ms.
func (m *model) addEvicted(n, first, step int64, size int) {
	m.KeepPayloadsUntil(0)
	for i := range n {
		m.add("a", first+i*step, size)
	}
}

func TestDistantPayloadsMakeWayForAnotherPartitionsPrefetch(t *testing.T) {
	distant := newModel(t, 4<<20)
	busy := &model{t: t, Store: New(distant.cfg, offset.New(offset.Options{}))}
	for i := range int64(2500) {
		distant.add("a", hourMs+1000*i, 1000)
	}
	account := distant.mem.account
	distant.pass(0)
	require.Greater(t, account.Used(), 2*account.Share())

	busy.addEvicted(5000, 500, 10, 400)
	busy.pass(5000)
	distant.pass(0)
	require.InEpsilon(t, account.Share(), account.Used(), 0.01)
}

// The records are larger than the estimate. Memory for the rest is free only hours later.
func TestPrefetchDoesNotWaitForMemoryForDistantPayloads(t *testing.T) {
	m := newModel(t, 1<<20)
	m.addEvicted(1500, 500, 10_000, 2000)
	m.mem.period.reach = 24 * hourMs
	wanted, _ := m.Prefetch(nil, time.Second)
	require.Len(t, wanted, 1500)
	for _, w := range wanted {
		require.NotEqual(t, NoMemory, m.Restore(w, &m.records[w.Offset], &m.requests[w.Offset], nil))
	}
	m.EndPass()
	require.Greater(t, m.index.Far(), 1000)
	for e := range m.index.EachNear {
		require.NotEmpty(t, e.Message, "offset %d would be refetched only when it is due", e.Offset)
	}
}

func TestPrefetchReservesMemoryOnlyForItsRecords(t *testing.T) {
	m := newModel(t, 64<<20)
	m.addEvicted(10, 500, 1, 400)
	m.Prefetch(nil, time.Second)
	require.Less(t, m.cfg.Budget.Used(), int64(10<<10))
}
