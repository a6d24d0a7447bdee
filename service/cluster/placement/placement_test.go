package placement

import (
	"crypto/sha256"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func keys(n int) (all [][]byte) {
	for i := range n {
		all = append(all, []byte("order-"+strconv.Itoa(i)))
	}
	return all
}

func placedBy(n int, partition func([]byte) int32) (sample []Placed) {
	for _, key := range keys(n) {
		sample = append(sample, Placed{key, partition(key)})
	}
	return sample
}

func TestAddedPartitionsAreToldApartFromMixedPartitioners(t *testing.T) {
	for want, s := range map[string]Split{
		"the topic grew to 6 partitions":                           {rule{"murmur2", 4}, rule{"murmur2", 6}},
		"the topic grew to 12 partitions":                          {rule{"crc32", 6}, rule{"crc32", 12}},
		"the topic grew to 3 partitions":                           {rule{"fnv1a", 1}, rule{"fnv1a", 3}},
		"producers use different partitioners (murmur2 and crc32)": {rule{"crc32", 4}, rule{"murmur2", 4}},
	} {
		var pairs []Pair
		for _, key := range keys(60) {
			if a, b := s.first.partition(key), s.second.partition(key); a != b {
				pairs = append(pairs, Pair{key, a, b})
			}
		}
		require.Equal(t, want, Cause(pairs[:16], s.second.count))
		require.Contains(t, Cause(pairs[:1], s.second.count), "were added, or", "one key proves nothing")

		got, found := Detect(append(placedBy(60, s.first.partition), placedBy(30, s.second.partition)...), s.second.count)
		require.True(t, found, want)
		require.Equal(t, want, got.String())
	}
}

func TestAddedPartitionsAreInferredFromOnePartitionsRecordKeys(t *testing.T) {
	var pairs []Pair
	for _, key := range keys(100) {
		if a, b := (rule{"murmur2", 4}).partition(key), (rule{"murmur2", 6}).partition(key); a == 0 && b != 0 {
			pairs = append(pairs, Pair{key, a, b})
		}
	}
	require.Equal(t, "the topic grew to 6 partitions", Cause(pairs, 6))
}

func TestAddedPartitionsAreDetectedFromEarlierRecordsAlone(t *testing.T) {
	got, found := Detect(placedBy(20, rule{"murmur2", 4}.partition), 6)
	require.True(t, found)
	require.True(t, got.Grown())
}

func TestSinglePartitionerIsNotReportedAsMixed(t *testing.T) {
	for _, count := range []int32{1, 2, 3, 6, 24} {
		custom := func(key []byte) int32 { return int32(sha256.Sum256(key)[0]) % count }
		for _, partition := range []func([]byte) int32{custom, rule{"murmur2", count}.partition, rule{"crc32", count}.partition, rule{"fnv1a", count}.partition} {
			for n := range 30 {
				sample := placedBy(n, partition)
				_, found := Detect(append(sample, sample...), count)
				require.False(t, found, "%d keys in %d partitions", n, count)
			}
		}
	}
}
