package diskcache

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestF129CacheLeavesRoomOnARealFileSystem(t *testing.T) {
	const total, reserve, step = 1000 << 10, 164 << 10, 100 << 10 // The reserve is in whole pages.
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1000k"); err != nil {
		t.Skipf("this user may not mount a file system: %v", err)
	}
	defer func() { require.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) }()
	require.ErrorContains(t, Check(dir), "is a tmpfs") // New takes it, and it is the simplest small file system.
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Dir: dir, Size: 8 << 20, Memory: 256 << 10}, zap.NewNop(), nil)
		require.NoError(t, err)
		defer c.Close()
		f := &fixture{Cache: c, t: t, r: rand.New(rand.NewPCG(1, 2))}
		l := f.open()
		l.scatter(5000, 1)

		application, err := os.Create(filepath.Join(dir, "application.log"))
		require.NoError(t, err)
		defer application.Close()
		for written := 0; written < total; written += step {
			_, err := application.Write(make([]byte, step))
			require.NoError(t, err, "after %d bytes", written)
			after(reclaimInterval)
			require.EqualValues(t, max(total-written-step-reserve, 0), c.Used())
		}

		require.NoError(t, application.Truncate(0))
		require.Greater(t, l.deliverAll(100), 4000)
		require.Empty(t, c.Problems().Failure)
	})
}
