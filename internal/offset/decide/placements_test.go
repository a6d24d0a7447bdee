package decide

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestPlacementsFitExactlyThePartitionersThatAgreeOnEveryKey(t *testing.T) {
	for writer := range delay.Partitioner(KnownPartitioners) {
		for written := int32(1); written <= 12; written++ {
			var summary Placements
			var records []delay.Record
			for i := range 20 {
				key := []byte("order-" + strconv.Itoa(i))
				rec := delay.Record{Key: key, Partition: writer.Place("", nil).Partition(key, written)}
				records = append(records, rec)
				summary.Add(PlacementOf(&rec))
				for by := range delay.Partitioner(KnownPartitioners) {
					for count := written; count <= 24; count++ {
						want := true
						for _, r := range records {
							want = want && by.Place("", nil).Partition(r.Key, count) == r.Partition
						}
						require.Equal(t, want, summary.Fit(by, count), "%d keys by %d of %d, read as %d of %d", i+1, writer, written, by, count)
					}
				}
			}
		}
	}
}

func TestCopyIsPlacedAtItsFirstTimestamp(t *testing.T) {
	out := delay.CopyOf(&delay.Record{Key: []byte("k"), Timestamp: 5, AppendTime: true}, [16]byte{})
	summary := PlacementOf(&delay.Record{Key: []byte("k"), Timestamp: 7})
	summary.Add(PlacementOf(&delay.Record{Key: out.Key, Headers: out.Headers, Offset: 1, Timestamp: 9}))
	require.EqualValues(t, 5, summary.Oldest)
	require.EqualValues(t, 7, summary.Newest)
	require.True(t, summary.AppendTime)
}
