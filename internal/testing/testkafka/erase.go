package testkafka

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"
)

// Erase kills the node and deletes its partitions, so that Restart starts an empty replacement. The metadata log stays, because
// the node is also a controller.
func (c *Cluster) Erase(node int32) {
	c.t.Helper()
	c.Kill(node)
	dir := c.node(node).dataDir()
	entries, err := os.ReadDir(dir)
	require.NoError(c.t, err)
	for _, e := range entries {
		isPartition := e.IsDir() && !strings.HasPrefix(e.Name(), "__cluster_metadata")
		if isPartition || strings.HasSuffix(e.Name(), "-offset-checkpoint") {
			require.NoError(c.t, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
}
