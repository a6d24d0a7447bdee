package pendingstore

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testdisk"
	"delay-scheduler/scheduler/internal/diskcache"
)

// newCachedBacklog returns a store that has read an overdue backlog beyond its memory.
func newCachedBacklog(t *testing.T) *model {
	t.Helper()
	disk := testdisk.New()
	cache, err := diskcache.New(diskcache.Config{Size: 1 << 20, Memory: 1 << 20, Open: func(string) (diskcache.File, error) { return disk.Open() }}, zap.NewNop(), nil)
	require.NoError(t, err)
	t.Cleanup(cache.Close)

	m := newStrictModel(t)
	m.cfg.Cache = cache.Open(nil) // Nothing asks for a fill.
	m.SetSending(false)
	for due := range int64(100) {
		m.add("a", due, 10_000)
		m.KeepHeadroom(true)
	}
	m.SetSending(true)
	m.KeepHeadroom(false)
	return m
}

func TestHeadroomIsKeptWhileBacklogPassesThroughTheCache(t *testing.T) {
	m := newCachedBacklog(t)
	require.Positive(t, m.mem.headroom, "it lasts beyond the wait for the reader")

	for m.Offsets().Pending() > 0 {
		m.step(faults{}, maxPrefetch)
	}
	m.KeepHeadroom(false)
	require.Zero(t, m.cfg.Budget.Used())
}

func TestHeadroomGrowsOnlyWhilePassesAreCheapAndIndexesAreSmall(t *testing.T) {
	m := newCachedBacklog(t)
	m.evictor.evictIndexed(math.MaxInt64, -1) // as if the payloads were sent
	share := m.mem.account.Share()
	afterPass := func(read int64) int64 {
		m.ObservePass(read, 100)
		for range headroomDivisor {
			m.KeepHeadroom(false)
		}
		return m.mem.headroom
	}
	require.Greater(t, afterPass(100), share*3/4)
	require.Equal(t, share/headroomDivisor, afterPass(200), "smaller passes would read more")
	m.cfg.IndexBytes.Add(m.cfg.Budget.Limit() / 2)
	require.Equal(t, share/headroomDivisor, afterPass(100), "other partitions' indexes need the memory")
}
