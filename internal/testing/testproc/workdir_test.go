package testproc

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTempDirsOfDeadProcessesAreRemoved(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	used, err := NewWorkdir("test-")
	require.NoError(t, err)
	left, err := NewWorkdir("test-")
	require.NoError(t, err)
	require.NoError(t, left.lock.Close()) // Release the lock, as the kernel does when a process is killed.

	fresh, err := NewWorkdir("test-")

	require.NoError(t, err)
	require.NoDirExists(t, left.Path)
	require.DirExists(t, used.Path)
	require.DirExists(t, fresh.Path)
	require.NoError(t, used.Remove())
	require.NoError(t, fresh.Remove())
}
