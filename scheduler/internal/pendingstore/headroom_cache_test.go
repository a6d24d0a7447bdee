package pendingstore

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testdisk"
	"delay-scheduler/scheduler/internal/diskcache"
)

func TestHeadroomIsKeptWhileBacklogPassesThroughTheCache(t *testing.T) {
	disk := testdisk.New()
	cache, err := diskcache.New(diskcache.Config{Size: 1 << 20, Memory: 1 << 20, Open: func(string) (diskcache.File, error) { return disk.Open() }}, zap.NewNop(), nil)
	require.NoError(t, err)
	defer cache.Close()

	m := newStrictModel(t)
	m.cfg.Cache = cache.Open(nil) // Nothing asks for a fill.
	m.SetSending(false)
	for due := range int64(100) {
		m.add("a", due, 10_000)
		m.KeepHeadroom(true)
	}
	m.SetSending(true)
	m.KeepHeadroom(false)
	require.Positive(t, m.mem.headroom, "it lasts beyond the wait for the reader")

	for m.Offsets().Pending() > 0 {
		m.step(faults{}, maxPrefetch)
	}
	m.KeepHeadroom(false)
	require.Zero(t, m.cfg.Budget.Used())
}
