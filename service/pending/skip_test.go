package pending

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// commitTimers commits that only the first records of the log are pending, with a leader epoch.
func (f *fixture) commitTimers(timers, end int64, exact bool, epoch int32) {
	var sent []int64
	for at := timers; at < end; at++ {
		sent = append(sent, at)
	}
	tracker := f.tracker(1)
	readAll(tracker, end, sent...)
	commit := connection.Committed{Metadata: predictedCommits(f.t)[fmt.Sprintf("%d timers, %d sent", timers, end-timers)]}
	if exact {
		progress := &memoryProgress{}
		f.loader.open = progress.loader(nil).open
		commit = commitExactly(f.t, tracker, progress, true)
	}
	commit.Epoch = offset.EpochOf(epoch)
	f.store(commit)
}

func TestSearchesFetchLittleMoreThanThePendingRecords(t *testing.T) {
	const delivered, size = 5000, 1000
	b := testkafka.Fake(t, kfake.NumBrokers(1))
	counts := &testkafka.Service{}
	b.Proxy(0).Play(counts)
	f := newFixture(t, b, nil)
	records := []*kgo.Record{f.delayed("timer", "", time.Hour), f.delayed("paid", "", time.Hour)}
	for range delivered {
		records = append(records, f.delayed("", strings.Repeat("v", size), 0))
	}
	testkafka.NewWriter(t, b, kgo.ProducerBatchMaxBytes(16<<10)).Write(append(records, f.cancelOf("paid"))...)

	for _, exact := range []bool{false, true} {
		f.commitTimers(2, 2+delivered, exact, testkafka.LeaderEpoch(t, b, f.topic))
		before := counts.Usage("").Bytes[kmsg.Fetch]

		require.Equal(t, map[int64]State{0: StatePending}, f.states())
		require.Equal(t, StateCancelled, f.show(1).State)
		stats, err := f.Stats(t.Context(), StatsQuery{}, nil)
		require.NoError(t, err)
		require.EqualValues(t, 1, stats.Pending)

		fetched := counts.Usage("").Bytes[kmsg.Fetch] - before
		require.Positive(t, fetched)
		require.Less(t, fetched, delivered*size/10, "exact: %t", exact)
		require.Equal(t, StateDone, f.show(delivered).State)
	}
}

func TestSearchReadsCancelThatTookACompleteOffsetAfterTruncation(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	f := newFixture(t, b, nil)
	f.produce(f.delayed("paid", "", time.Hour), f.delayed("timer", "", time.Hour))
	f.commitTimers(2, 3, true, testkafka.LeaderEpoch(t, b, f.topic))
	require.NoError(t, b.MoveTopicPartition(f.topic, 1, 1-b.Leader(f.topic, 1)))
	testkafka.WriteBatch(t, b, f.cancelOf("paid"))

	require.Equal(t, map[int64]State{1: StatePending}, f.states())
}
