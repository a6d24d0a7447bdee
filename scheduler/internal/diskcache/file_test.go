package diskcache

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestFileHasNoName(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	f, err := OpenUnlinked(dir)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("kept"), minPageBytes)
	require.NoError(t, err)
	_ = f.Discard(0, minPageBytes) // Not every file system has holes.
	got := make([]byte, 4)
	_, err = f.ReadAt(got, minPageBytes)
	require.NoError(t, err)
	require.Equal(t, "kept", string(got))
	names, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, names)
}

func TestWrongDirectoryIsReportedAtTheStart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.ErrorContains(t, Check(file), "not a directory: set memory.cache_dir")
	synctest.Test(t, func(t *testing.T) {
		core, warnings := observer.New(zap.WarnLevel)
		c, err := New(Config{Dir: file, Size: 1 << 20, Memory: 1 << 20}, zap.New(core), nil)
		require.NoError(t, err)
		c.Close()
		require.Equal(t, 1, warnings.FilterField(zap.String("cache_dir", file)).Len())
	})
}
