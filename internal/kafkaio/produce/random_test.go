package produce

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// hurt injects a random, transient fault into the cluster.
func hurt(t *testing.T, c *testkafka.FakeCluster, rng *rand.Rand, topics []string) {
	passing := []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend,
		kerr.RequestTimedOut, kerr.KafkaStorageError, kerr.UnknownServerError, kerr.CorruptMessage,
	}
	topic := topics[rng.IntN(len(topics))]
	proxy := c.Proxy(rng.Int32N(3))
	passes := time.Duration(rng.IntN(400)) * time.Millisecond
	switch rng.IntN(8) {
	case 0:
		c.ShufflePartitionLeaders()
	case 1:
		require.NoError(t, c.MoveTopicPartition(topic, rng.Int32N(4), rng.Int32N(3)))
	case 2:
		proxy.Drop()
	case 3:
		proxy.Pause()
		time.AfterFunc(passes, proxy.Resume)
	case 4:
		proxy.DropResponses()
		time.AfterFunc(passes, proxy.Resume)
	case 5:
		proxy.Refuse()
		time.AfterFunc(passes, proxy.Resume)
	case 6:
		c.Fault(kfake.Fault{Keys: []kmsg.Key{3}, Topic: topic, Err: kerr.LeaderNotAvailable, Count: rng.IntN(4) + 1})
	default:
		f := kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: topic, Err: passing[rng.IntN(len(passing))], Count: rng.IntN(3) + 1}
		if f.Err == kerr.CorruptMessage {
			f.Count = 1 // Repeated checksum errors would reject the batch for good.
		}
		c.Fault(f)
	}
}

// settleRound waits for the records numbered [from, to) of each topic, and resends the failed ones until all
// are written.
func settleRound(t *testing.T, p *Producer, acks *ackLog, topics []string, from, to int, meanwhile func()) (back int) {
	t.Helper()
	const keys = 20
	waiting := make(map[string][]int)
	for _, topic := range topics {
		produceNumbered(p, topic, from, to, keys)
	}
	meanwhile()
	for expected := len(topics) * (to - from); expected > 0; {
		got := acks.wait(t, expected)
		require.Len(t, got, expected)
		acks.reset()
		clear(waiting)
		expected = 0
		for _, a := range got {
			if tag := a.Tag.(numberedTag); a.Err != nil {
				require.Equal(t, kafkaio.Transient, a.Err.Class, a.Err)
				require.False(t, a.Uncertain)
				waiting[tag.topic] = append(waiting[tag.topic], tag.number)
			}
		}
		for topic, numbers := range waiting {
			require.Eventually(t, func() bool { return p.Resolve(t.Context(), topic) == nil }, testkafka.Timeout, 10*time.Millisecond)
			// Resend in the order of the failures, which keeps each partition's order.
			for _, i := range numbers {
				produceNumbered(p, topic, i, i+1, keys)
			}
			expected += len(numbers)
		}
		back += expected
	}
	return back
}

func TestProducerWritesOnceUnderRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	seed := testseed.Get(t)
	const rounds, size = 60, 300
	rng := rand.New(rand.NewPCG(seed, 0))
	topics := []string{"one", "two"}
	c := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(4, topics...))
	p, acks := testProducer(t, c, func(o *Options) {
		o.MaxBatchRecords, o.RequestTimeout, o.Patience = 5, 300*time.Millisecond, 200*time.Millisecond
	})
	back := 0
	for round := range rounds {
		harm := rng.IntN(3)
		for range harm {
			hurt(t, c, rng, topics)
		}
		back += settleRound(t, p, acks, topics, round*size, (round+1)*size, func() {
			if harm > 0 {
				hurt(t, c, rng, topics) // while each partition has several batches in flight
			}
		})
	}
	for node := range int32(3) {
		c.Proxy(node).Resume()
	}
	t.Logf("%d records came back, %d batches were sent again, %d connections broke, %d were retired", back,
		counter(t, p.loop.metrics.retries), counter(t, p.loop.metrics.disconnected), counter(t, p.loop.metrics.isolated))
	for _, topic := range topics {
		requireOnce(t, testkafka.ReadExactly(t, c, topic, rounds*size), rounds*size)
	}
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}
