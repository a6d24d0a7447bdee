package deadletter

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// stalledCluster counts the fetches of a replay, whose transactions wait until resume is closed.
type stalledCluster struct {
	*fakeCluster

	fetches atomic.Int32
	resume  chan struct{}
}

func (c *stalledCluster) Recall(topic string, partition int32, id offset.TopicID, ranges []scheduler.Range) scheduler.Stream {
	c.fetches.Add(1)
	return c.fakeCluster.Recall(topic, partition, id, ranges)
}

func (c *stalledCluster) Open(topic string) (Producer, error) {
	return stalledProducer{fakeProducer: &fakeProducer{fakeCluster: c.fakeCluster, topic: topic}, resume: c.resume}, nil
}

type stalledProducer struct {
	*fakeProducer

	resume <-chan struct{}
}

func (p stalledProducer) Send(ctx context.Context, records []delay.Outgoing, m Checkpoint) error {
	<-p.resume
	return p.fakeProducer.Send(ctx, records, m)
}

func TestReplayReadsOnlyOneBatchAhead(t *testing.T) {
	const batch = 10
	for name, c := range map[string]struct {
		letters []int // in each partition
		read    int32 // partitions, including the one that is being sent
	}{
		"large partitions":       {letters: []int{15, 15, 15, 15, 15}, read: 1},
		"one batch in each":      {letters: []int{10, 10, 10, 10, 10}, read: 2},
		"half a batch in each":   {letters: []int{5, 5, 5, 5, 5}, read: 3},
		"small partitions":       {letters: []int{1, 1, 1, 1, 1}, read: 1 + maxLoaders},
		"large after small ones": {letters: []int{1, 1, 15, 1, 1}, read: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBrokers()
				for partition, n := range c.letters {
					b.addDeadLetters("a-dlq", int32(partition), "a", n)
				}
				w := &replayEnv{brokers: b, journal: newFakeJournal(b)}
				m := &fakeProcess{}
				cluster := &stalledCluster{fakeCluster: &fakeCluster{b, m}, resume: make(chan struct{})}
				p := NewReplayer(ReplayerOptions{Batch: batch}, w.journal.of(m), Cluster{Records: cluster, Topics: cluster, Outlets: cluster}, zap.NewNop())
				ended := make(chan error)
				go func() {
					_, err := p.Replay(t.Context(), Request{}, nil)
					ended <- err
				}()

				synctest.Wait()
				read := cluster.fetches.Load()
				close(cluster.resume)

				require.NoError(t, <-ended)
				w.requireArrivedOnce(t)
				require.Equal(t, c.read, read)
			})
		})
	}
}
