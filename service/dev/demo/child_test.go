package demo

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/proc"
)

func TestStoppingChildProcessThatFailedToStartSucceeds(t *testing.T) {
	dir := t.TempDir()
	c := &child{proc.Scheduler{Binary: filepath.Join(dir, "missing"), Files: filepath.Join(dir, "scheduler")}}

	require.ErrorIs(t, c.start(), fs.ErrNotExist)
	require.NoError(t, c.stop())
}
