package diskcache

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// kubeletUsage returns the percentage that the kubelet compares with its image threshold of 85.
func kubeletUsage(available, blocks uint64) uint64 { return 100 - available*100/blocks }

func TestCacheUsesANodeUpToTheKubeletsThreshold(t *testing.T) {
	const blockBytes, blocks = 4096, 4000
	for _, forRoot := range []uint64{0, 5, 10} {
		t.Run(fmt.Sprintf("%d%% for root", forRoot), func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				fs := syscall.Statfs_t{Frsize: blockBytes, Blocks: blocks, Bavail: blocks / 5}
				fs.Bfree = fs.Bavail + blocks*forRoot/100
				require.EqualValues(t, 80, kubeletUsage(fs.Bavail, blocks))
				f.disk.SetSpace(spaceOf(&fs))
				f.open().scatter(5000, 1)

				taken := uint64(f.disk.Stats().MostTaken / blockBytes)
				require.Greater(t, taken, uint64(blocks*3/100))
				require.EqualValues(t, 84, kubeletUsage(fs.Bavail-taken, blocks))
				require.EqualValues(t, 84, kubeletUsage(fs.Bavail-taken-2, blocks), "others write until the next measurement")
			})
		})
	}
}
