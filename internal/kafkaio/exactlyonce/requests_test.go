package exactlyonce

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// producedPartitions commits n records of 1 KB in one transaction, and returns the partitions of each Produce request.
func producedPartitions(t *testing.T, partitions, n int, key func(i int) []byte) (requests [][]int32) {
	t.Helper()
	b := testkafka.Fake(t)
	w := newWorld(t, b, 1)
	b.CreateTopic("wide", partitions, nil)
	var mu sync.Mutex
	seen := map[kmsg.Request]bool{}
	b.Fault(kfake.Fault{Keys: keys(kmsg.Produce), Count: -1, Observe: true, When: func(r kmsg.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if !seen[r] {
			var written []int32
			for _, p := range r.(*kmsg.ProduceRequest).Topics[0].Partitions {
				written = append(written, p.Partition)
			}
			seen[r], requests = true, append(requests, written)
		}
		return true
	}})
	records := make([]delay.Outgoing, n)
	for i := range records {
		records[i] = record("wide", strings.Repeat("x", 1000))
		records[i].Key = key(i)
	}
	w.join().mustCommit(1, records...)
	mu.Lock()
	defer mu.Unlock()
	return requests
}

func TestFirstRequestOfLargeTxnHasAllPartitions(t *testing.T) {
	t.Parallel()
	requests := producedPartitions(t, 4, 4000, func(i int) []byte { return []byte(strconv.Itoa(i)) })
	require.ElementsMatch(t, []int32{0, 1, 2, 3}, requests[0])
	require.LessOrEqual(t, len(requests), 9, "the later batches have the full size")
}

func TestKeylessRecordsOfTxnShareOnePartition(t *testing.T) {
	t.Parallel()
	requests := producedPartitions(t, 100, 500, func(int) []byte { return nil })
	require.Len(t, requests[0], 1)
	for _, partitions := range requests {
		require.Equal(t, requests[0], partitions)
	}
}
