package refetch

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

func TestNearbyOffsetsAreFetchedAsOneRange(t *testing.T) {
	require.Equal(t, []kafkaio.Range{
		{From: 1, Below: 5},
		{From: 5000, Below: 5501, Only: []int64{5000, 5500}},
	}, rangesOf([]int64{1, 2, 4, 5000, 5500}, false))
}

// scripted is a fake log that answers each call of Recall with the next prepared batch.
type scripted struct {
	batches []kafkaio.Batch
	asked   [][]kafkaio.Range
}

func (s *scripted) Recall(_ string, _ int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	out := make(stream, 1)
	out <- s.batches[len(s.asked)]
	s.asked = append(s.asked, ranges)
	return out
}

type stream chan kafkaio.Batch

func (s stream) Batches() <-chan kafkaio.Batch { return s }
func (stream) Close()                          {}

func TestOffsetIsReportedCompactedOnlyAfterSecondFetch(t *testing.T) {
	log := &scripted{batches: []kafkaio.Batch{
		{LogStart: 2, Next: 5, Records: []delay.Record{{Offset: 4}}},
		{LogStart: 2, Next: 4, Records: []delay.Record{{Offset: 2}}},
	}}
	var got []any
	r := Reader{
		Records: log, Timeout: time.Minute,
		Found:   func(_ context.Context, rec *delay.Record) error { got = append(got, rec.Offset); return nil },
		Missing: func(_ int64, why string) { got = append(got, why) },
	}
	require.NoError(t, r.Read(t.Context(), []int64{1, 2, 3, 4}, false))
	require.Equal(t, []any{WhyExpired, int64(2), WhyCompacted, int64(4)}, got)
	require.Equal(t, []kafkaio.Range{{From: 2, Below: 3, Exact: true}, {From: 3, Below: 4, Exact: true}}, log.asked[1])
}
