package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// Records 5 to 7 are read and then lost in a truncation. New records take their offsets.
func TestTruncatedLogIsReread(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	before := testkafka.LeaderEpoch(t, b, topic)
	testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 0, 5)...)
	require.Greater(t, testkafka.MoveLeader(t, b, topic), before)
	testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 5, 5)...)

	s := startFetcher(t, b).Resume(topic, 0, offset.TopicID{}, 8, offset.Position{Next: 8, Epoch: offset.EpochOf(before)})
	cut := batchUntil(t, s, nil, func(b kafkaio.Batch) bool { return b.Truncated })
	require.EqualValues(t, 5, cut.Next)
	require.EqualValues(t, 10, cut.LogEnd)
	require.Equal(t, []int64{5, 6, 7, 8, 9}, offsetsOf(readN(t, s, 5)))
}

// Epoch 0 wrote offsets 0 to 4 and epoch 1 wrote 5 to 9. Epoch 2 has written nothing.
func TestResumedStreamDetectsLogTruncation(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	epochs := map[int]offset.Epoch{0: offset.EpochOf(testkafka.LeaderEpoch(t, b, topic))}
	for i := range 2 {
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 5*i, 5)...)
		epochs[i+1] = offset.EpochOf(testkafka.MoveLeader(t, b, topic))
	}
	at := func(next int64, epoch int) offset.Position { return offset.Position{Next: next, Epoch: epochs[epoch]} }
	for name, tt := range map[string]struct {
		from          int64
		reached, want offset.Position
		truncated     bool
	}{
		"unchanged":                         {2, at(5, 0), at(10, 1), false},
		"unchanged and read to the end":     {10, at(10, 1), at(10, 1), false},
		"commit without an epoch":           {2, at(10, -1), at(10, 1), false},
		"truncated above the watermark":     {2, at(8, 0), at(5, 0), true},
		"regrown and still shorter":         {20, at(20, 0), at(5, 0), true},
		"regrown and shorter by one":        {11, at(11, 0), at(5, 0), true},
		"not regrown":                       {20, at(20, 1), at(10, 1), true},
		"shorter without an election":       {20, at(20, 2), at(10, -1), true},
		"shorter than a set without epochs": {2, at(20, -1), at(10, -1), true},
	} {
		t.Run(name, func(t *testing.T) {
			var records []delay.Record
			s := startFetcher(t, b).Resume(topic, 0, offset.TopicID{}, tt.from, tt.reached)
			got := batchUntil(t, s, &records, func(b kafkaio.Batch) bool { return b.Truncated || b.Err == nil && b.Next == 10 })
			require.Equal(t, tt.truncated, got.Truncated)
			require.Equal(t, tt.want, got.Reached)
			require.Equal(t, tt.want.Next, got.Next)
			if tt.truncated {
				require.Empty(t, records)
			} else {
				require.Len(t, records, int(10-tt.from))
			}
		})
	}
}

func TestCleanLeaderChangeIsNotSeenAsTruncation(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	s := startFetcher(t, b).Open(topic, 0, -1)
	var got []delay.Record
	for i := range 5 {
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 3*i, 3)...)
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool {
			require.False(t, b.Truncated)
			return len(got) == 3*(i+1)
		})
		testkafka.MoveLeader(t, b, topic)
	}
	require.Equal(t, int64(14), got[14].Offset)
}
