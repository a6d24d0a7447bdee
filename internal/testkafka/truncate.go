package testkafka

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"
)

// TruncateLog removes a partition's records from an offset on, as a power failure may. The
// node must have been killed, and a batch of the first segment must begin at that offset.
func (c *Cluster) TruncateLog(node int32, topic string, partition int32, end int64) {
	c.t.Helper()
	const header = 8 + 4 // base offset and length
	n := c.node(node)
	require.False(c.t, n.running(), "kill node %d first", node)
	file := filepath.Join(n.dataDir(), fmt.Sprintf("%s-%d", topic, partition), "00000000000000000000.log")
	log, err := os.ReadFile(file)
	require.NoError(c.t, err)
	for at := 0; at+header <= len(log); at += header + int(binary.BigEndian.Uint32(log[at+8:])) {
		if int64(binary.BigEndian.Uint64(log[at:])) == end {
			require.NoError(c.t, os.Truncate(file, int64(at)))
			return
		}
	}
	require.FailNow(c.t, fmt.Sprintf("no batch of %s/%d begins at offset %d", topic, partition, end))
}
