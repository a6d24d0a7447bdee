package produce

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// busyProducer returns a producer whose only connection has one unanswered request until release.
// The topics a and b are idle.
func busyProducer(t *testing.T, linger time.Duration) (p *Producer, acks *ackLog, release func()) {
	t.Helper()
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "busy", "a", "b"))
	release = holdBack(t, c, nil, "busy")
	p, acks = testProducer(t, c, func(o *Options) { o.Linger, o.SlowAfter, o.MaxBatchRecords = linger, time.Hour, 50 })
	for _, topic := range []string{"busy", "a", "b"} {
		require.Nil(t, p.Resolve(t.Context(), topic))
	}
	produceNumbered(p, "busy", 0, 1, 1)
	awaitRequests(t, p, 1)
	return p, acks, release
}

func awaitRequests(t *testing.T, p *Producer, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return counter(t, p.loop.metrics.requests) == n }, testkafka.Timeout, time.Millisecond)
}

// produceLingering produces n records, one in each iteration of the event loop, and checks that none is sent yet.
func produceLingering(t *testing.T, p *Producer, topic string, n int) {
	t.Helper()
	for i := range n {
		produceNumbered(p, topic, i, i+1, 1)
		window(p, topic, 0) // Wait until the event loop has begun the iteration that accepts the record.
		window(p, topic, 0) // Wait until that iteration has ended.
	}
	require.Equal(t, 1, counter(t, p.loop.metrics.requests))
}

func TestBatchIsSentAtOnceOnIdleConnection(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(2, "idle"))
	p, acks := testProducer(t, c, func(o *Options) { o.Linger = time.Hour })
	for i := range 10 {
		produceNumbered(p, "idle", i, i+1, 10)
		acks.wait(t, i+1)
	}
}

func TestBatchesWaitingForBusyBrokerAreSentInOneRequest(t *testing.T) {
	p, acks, release := busyProducer(t, time.Hour)
	produceLingering(t, p, "a", 10)
	produceLingering(t, p, "b", 10)
	release()
	require.Equal(t, map[kafkaio.Class]int{0: 21}, classes(acks.wait(t, 21)))
	require.Equal(t, 2, counter(t, p.loop.metrics.requests))
}

func TestBatchWaitsNoLongerThanLinger(t *testing.T) {
	p, acks, release := busyProducer(t, 20*time.Millisecond)
	defer release()
	produceNumbered(p, "a", 0, 1, 1)
	awaitRequests(t, p, 2)
	require.Empty(t, acks.all())
}

func TestLargeBatchOrCloseSendsWaitingBatchesAtOnce(t *testing.T) {
	for name, end := range map[string]func(*Producer){
		"large batch": func(p *Producer) {
			p.Produce("a", []delay.Outgoing{{Value: make([]byte, lingerBytes)}})
		},
		"full batch":   func(p *Producer) { produceNumbered(p, "a", 1, 51, 1) },
		"close begins": func(p *Producer) { p.loop.inbox.post(p.loop.beginClose) },
	} {
		t.Run(name, func(t *testing.T) {
			p, _, release := busyProducer(t, time.Hour)
			defer release()
			produceLingering(t, p, "a", 1)
			produceLingering(t, p, "b", 1)
			end(p)
			awaitRequests(t, p, 2)
			flying, _ := window(p, "b", 0)
			require.Equal(t, 1, flying, "the request takes the other batches with it")
		})
	}
}
