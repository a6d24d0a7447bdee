package diskcache

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCacheLeavesAReserveOnTheDisk(t *testing.T) {
	const fits = 512 << 10
	for name, disk := range map[string]struct{ total, reserve int64 }{"small": {1000 << 16, 161 << 16}, "large": {1000 << 30, 161 << 30}} {
		t.Run(name, func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				f.disk.SetSpace(disk.reserve+fits, disk.total)
				l := f.open()
				l.scatter(5000, 1)
				require.Equal(t, 1000, l.deliver(1000), "it keeps what is due first")
				require.Greater(t, l.deliverAll(100), 3000, "evicted records are cached again")
				require.EqualValues(t, fits, f.disk.Stats().MostTaken)
				require.Equal(t, 1, f.warnings.Len())
				require.Contains(t, f.warnings.All()[0].Message, "free space on the disk")
				f.requireEmpty()
			})
		})
	}
}

func TestCacheShrinksWhenOthersFillTheDisk(t *testing.T) {
	const total, reserve, fits = 1000 << 16, 161 << 16, 512 << 10
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		l := f.open()
		l.scatter(5000, 1)
		after(10 * idleInterval)

		f.disk.SetSpace(reserve+fits, total)
		after(reclaimInterval)
		require.EqualValues(t, fits, f.disk.Stats().Taken)
		require.Equal(t, 1000, l.deliver(1000), "it keeps what is due first")

		f.disk.SetSpace(reserve/2, total)
		after(reclaimInterval)
		require.Zero(t, f.disk.Stats().Taken)
		require.Zero(t, l.deliver(100))

		f.disk.SetSpace(total, total)
		require.Greater(t, l.deliverAll(100), 3000, "it grows again")
		require.Zero(t, f.Problems())
		f.requireEmpty()
	})
}

func TestCacheWithoutSparseFilesShrinksByStartingAgain(t *testing.T) {
	const total, reserve, fits = 1000 << 16, 161 << 16, 768 << 10
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		f.disk.RefuseHoles()
		l := f.open()
		l.scatter(5000, 1)
		f.disk.SetSpace(reserve+fits, total)
		after(2 * reclaimInterval)
		hits := 0
		for len(l.pending) > 0 {
			require.LessOrEqual(t, f.disk.Stats().Taken, int64(fits))
			hits += l.deliver(100)
			after(reclaimInterval)
		}
		require.Greater(t, hits, 4000)
		f.requireEmpty()
	})
}
