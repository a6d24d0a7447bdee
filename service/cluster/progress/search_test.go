package progress

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset/evidence"
)

type oneBatch chan kafkaio.Batch

func (s oneBatch) Batches() <-chan kafkaio.Batch { return s }

func (oneBatch) Close() {}

// searchIn searches one partition of a progress topic, and returns how many of its records were read.
func searchIn(ctx context.Context, t *testing.T, s *search, records []delay.Record) (read int64) {
	end := int64(len(records))
	require.NoError(t, s.backwards(ctx, kafkaadmin.Bounds{End: end, Stable: end}, func(r kafkaio.Range) kafkaio.Stream {
		read += r.Below - r.From
		stream := make(oneBatch, 1)
		stream <- kafkaio.Batch{Records: records[r.From:r.Below]}
		close(stream)
		return stream
	}))
	return read
}

// deltas returns records of b-delay/0, one for each millisecond.
func deltas(n int) []delay.Record {
	records := make([]delay.Record, n)
	for i := range records {
		records[i] = delay.Record{Timestamp: int64(i), Key: []byte("b-delay/0/0123"), Value: []byte("dsp1")}
	}
	return records
}

func putCheckpoint(rec *delay.Record, group string, at int64) {
	rec.Key = []byte("checkpoint-x")
	rec.Value = evidence.EncodeCheckpoints(group, []evidence.Checkpoint{{Topic: "a-delay", Offset: at}})[0]
}

func newSearch(topic string) (*search, *evidence.Traces) {
	traces := &evidence.Traces{}
	return &search{config: config.Default(), group: config.Default().Group.ID, wanted: map[Source]*evidence.Traces{{Topic: topic}: traces}, written: map[Source]int64{}}, traces
}

func TestSearchFindsLatestCheckpointInAnyPartition(t *testing.T) {
	s, traces := newSearch("a-delay")
	first, second := deltas(5000), deltas(5000)
	putCheckpoint(&first[4000], s.config.Group.ID, 900)
	putCheckpoint(&first[4900], s.config.Group.ID, 800)
	putCheckpoint(&first[4999], "another", 1)
	require.Less(t, searchIn(t.Context(), t, s, first), int64(500))
	require.EqualValues(t, 800, traces.Checkpoint.Offset)

	putCheckpoint(&second[4950], s.config.Group.ID, 700)
	putCheckpoint(&second[4890], s.config.Group.ID, 600)
	require.Less(t, searchIn(t.Context(), t, s, second), int64(500))
	require.EqualValues(t, 700, traces.Checkpoint.Offset)
	require.False(t, traces.HasProgress)
}

func TestSearchWithoutCheckpointIsBounded(t *testing.T) {
	s, traces := newSearch("b-delay")
	require.EqualValues(t, searchRecords, searchIn(t.Context(), t, s, deltas(2*searchRecords)))
	require.Equal(t, evidence.Traces{HasProgress: true}, *traces)
}
