package produce

import (
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// stillLoop returns an event loop that is not running, so that a test can step it. The loop has a producer id, a
// topic with one partition, and a fake connection to the leader. Requests stay in the connection's channel.
func stillLoop(t *testing.T, topic string) (*eventLoop, *conn, *ackLog) {
	t.Helper()
	acks := newAckLog()
	p, err := newProducer(Options{Options: connection.Options{Brokers: []string{"127.0.0.1:1"}}}, acks.sink, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	l := p.loop
	t.Cleanup(l.stop)
	l.sequencer.identity, l.sequencer.generation, l.sequencer.identityRequested = identity{id: 7, generation: 1}, 1, true
	l.topics.handleMetadata(viewOf(topic, 1, 1), testTime)
	n := l.brokers.nodes[1]
	n.fast = &conn{
		node: n, up: true, lastUse: testTime, link: connection.NewLink(l.config, n.addr),
		requests: make(chan *request, maxInFlight), quit: make(chan struct{}),
	}
	return l, n.fast, acks
}

// viewOf returns metadata for a topic with that id, whose partitions are all led by broker 1.
func viewOf(topic string, id byte, partitions int) metadataUpdate {
	v := topicMetadata{name: topic}
	v.id[0] = id
	for range partitions {
		v.parts = append(v.parts, partitionMetadata{leader: 1})
	}
	return metadataUpdate{nodes: map[int32]string{1: "127.0.0.1:1"}, topics: []topicMetadata{v}}
}

// give produces one record and flushes the loop.
func give(l *eventLoop, topic string, number int, now time.Time) {
	l.accept(topic, []delay.Outgoing{outgoing(topic, "k", number)}, now.UnixMilli(), now)
	l.flush(now)
}

// A batch without a producer id would be sent as producer 0. The broker may know that producer's sequence
// numbers, and would then acknowledge the batch without writing it.
func TestBatchIsNotSentWithoutProducerID(t *testing.T) {
	l, c, _ := stillLoop(t, "t")
	c.up = false
	give(l, "t", 0, testTime)
	require.True(t, l.topics.byName["t"].parts[0].ready)

	l.sequencer.renewIdentity(false) // as if another partition had lost its sequence
	c.up = true
	l.flush(testTime)
	require.Empty(t, c.requests)

	l.sequencer.identity, l.sequencer.identityRequested = identity{id: 8, generation: 2}, false
	l.scan(testTime)
	l.flush(testTime)
	require.Len(t, c.requests, 1)
	require.Equal(t, identity{id: 8, generation: 2}, (<-c.requests).parts[0].id)
}

// A lagging broker still reports the old topic id, so the topic seems to be recreated again and again. The partition's log is in
// fact the same, so its leader would drop a batch with a reused sequence number as a duplicate.
func TestSequenceIsNotReusedWhenTopicIDChanges(t *testing.T) {
	l, c, acks := stillLoop(t, "t")
	type number struct {
		identity
		seq int32
	}
	used := make(map[number]int)
	for i, id := range []byte{1, 2, 1, 2} {
		l.topics.handleMetadata(viewOf("t", id, 1), testTime)
		give(l, "t", i, testTime)
		require.Len(t, c.requests, 1)
		r := <-c.requests
		n := number{r.parts[0].id, r.parts[0].seq}
		require.NotContains(t, used, n)
		used[n] = i
		l.brokers.handleResponse(r, taken("t", int64(i)), testTime)
		l.flush(testTime)
	}
	require.Equal(t, map[kafkaio.Class]int{0: 4}, classes(acks.all()))
}

// taken returns a response that acknowledges a batch of partition 0 at an offset.
func taken(topic string, offset int64) response {
	block := &sarama.ProduceResponseBlock{Offset: offset}
	return response{resp: &sarama.ProduceResponse{Blocks: map[string]map[int32]*sarama.ProduceResponseBlock{topic: {0: block}}}}
}

// Without topic ids, a recreated topic looks like the old one. Its leader epochs restart, and must not be
// ignored as stale forever.
func TestProducerFollowsNewLeaderOfRecreatedTopicWithoutTopicID(t *testing.T) {
	l, _, _ := stillLoop(t, "t")
	before := viewOf("t", 0, 1)
	before.topics[0].parts[0].epoch = 5
	l.topics.byName["t"].id = sarama.Uuid{}
	l.topics.handleMetadata(before, testTime)
	again := viewOf("t", 0, 1)
	again.nodes[2], again.topics[0].parts[0].leader = "127.0.0.1:2", 2
	l.topics.handleMetadata(again, testTime)
	require.Equal(t, int32(2), l.topics.byName["t"].parts[0].node.id)
}

// A topic never loses partitions. Stale metadata without the new partitions must not fail batches that may be
// written there.
func TestMetadataWithFewerPartitionsThanBeforeIsIgnored(t *testing.T) {
	l, c, acks := stillLoop(t, "t")
	l.topics.handleMetadata(viewOf("t", 1, 2), testTime)
	key := 0
	for partitionOf([]byte(strconv.Itoa(key)), 2) != 1 {
		key++
	}
	l.accept("t", []delay.Outgoing{outgoing("t", strconv.Itoa(key), 0)}, 0, testTime)
	l.flush(testTime)
	l.brokers.handleResponse(<-c.requests, response{err: sarama.ErrRequestTimedOut, written: true}, testTime)
	now := testTime
	for range 5 {
		now = now.Add(l.opts.Patience)
		l.topics.handleMetadata(viewOf("t", 1, 1), now)
		l.scan(now)
		l.flush(now)
	}
	require.Empty(t, acks.all())
	require.Equal(t, 2, l.topics.byName["t"].count, "keys would go elsewhere")
}

// A topic that is forgotten as idle gets a new producer id, under which a delayed request could land behind later records.
func TestBatchAbandonedAfterLongOutageIsFenced(t *testing.T) {
	l, c, _ := stillLoop(t, "t")
	l.synchronous = true
	l.reportsDoubt = true
	give(l, "t", 0, testTime)
	l.brokers.handleResponse(<-c.requests, refusedWith(sarama.ErrRequestTimedOut), testTime)
	now := testTime.Add(2 * topicIdle)
	l.flush(now)
	l.brokers.handleResponse(<-c.requests, refusedWith(sarama.ErrInvalidRecord), now)
	l.cleanup(now)
	give(l, "t", 1, now)
	require.Len(t, c.requests, 1)
	require.Equal(t, identity{id: 7, epoch: 1, generation: 2}, (<-c.requests).parts[0].id)
}
