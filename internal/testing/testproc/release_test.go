package testproc

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleaseMissingFromGitHistorySuggestsGitFetch(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "release")
	err := extract(t.Context(), root, "0123456789012345678901234567890123456789", dir)
	require.ErrorContains(t, err, "find release 0123456 in git history (in a shallow clone, run `git fetch --unshallow`)")
	require.NoDirExists(t, dir)
}
