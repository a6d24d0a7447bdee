package produce

import (
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// stillLoop is the loop of a producer that was not started, with an identity, a topic of
// one partition and a connection to its leader. What is sent stays in the connection.
func stillLoop(t *testing.T, topic string) (*produceLoop, *produceConn, *ackLog) {
	t.Helper()
	acks := newAckLog()
	p, err := newProducer(Options{Options: connection.Options{Brokers: []string{"127.0.0.1:1"}}}, acks.sink, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	l := p.loop
	t.Cleanup(l.stop)
	l.identity, l.generation, l.identityAsked = produceIdentity{id: 7, generation: 1}, 1, true
	l.learn(viewOf(topic, 1, 1), testTime)
	n := l.nodes[1]
	n.fast = &produceConn{
		node: n, up: true, lastUse: testTime, link: connection.NewLink(l.config, n.addr),
		requests: make(chan *produceRequest, pipeline), quit: make(chan struct{}),
	}
	return l, n.fast, acks
}

// viewOf is a topic with that id, all of whose partitions are led by node 1.
func viewOf(topic string, id byte, partitions int) targetsView {
	v := targetView{name: topic}
	v.id[0] = id
	for range partitions {
		v.parts = append(v.parts, targetPartition{leader: 1})
	}
	return targetsView{nodes: map[int32]string{1: "127.0.0.1:1"}, topics: []targetView{v}}
}

// give produces one record and lets the loop do what follows.
func give(l *produceLoop, topic string, number int, now time.Time) {
	l.accept(topic, []delay.Outgoing{outgoing(topic, "k", number)}, now.UnixMilli(), now)
	l.act(now)
}

// A batch that is sent without an identity would be one of the producer with the id 0,
// whose numbers the broker may know: then it takes it for written.
func TestWhatWaitsForAConnectionWaitsAlsoForAnIdentityThatWasGivenUp(t *testing.T) {
	l, c, _ := stillLoop(t, "t")
	c.up = false
	give(l, "t", 0, testTime)
	require.True(t, l.topics["t"].parts[0].ready)

	l.renew(false) // for another partition's sake
	c.up = true
	l.act(testTime)
	require.Empty(t, c.requests)

	l.identity, l.identityAsked = produceIdentity{id: 8, generation: 2}, false
	l.scan(testTime)
	l.act(testTime)
	require.Len(t, c.requests, 1)
	require.Equal(t, produceIdentity{id: 8, generation: 2}, (<-c.requests).parts[0].id)
}

// A broker that lags behind still knows the old topic, so its answer and the next look as if
// the topic had been made again once more. The log is the same, and takes a number that it
// has seen for a batch that it has.
func TestNoNumberIsUsedTwiceWhenATopicIsMadeAgain(t *testing.T) {
	l, c, acks := stillLoop(t, "t")
	type number struct {
		produceIdentity
		seq int32
	}
	used := make(map[number]int)
	for i, id := range []byte{1, 2, 1, 2} {
		l.learn(viewOf("t", id, 1), testTime)
		give(l, "t", i, testTime)
		require.Len(t, c.requests, 1)
		r := <-c.requests
		n := number{r.parts[0].id, r.parts[0].seq}
		require.NotContains(t, used, n)
		used[n] = i
		l.answered(r, taken("t", int64(i)), testTime)
		l.act(testTime)
	}
	require.Equal(t, map[forward.Class]int{0: 4}, classes(acks.all()))
}

// taken is the answer that a topic's first partition has a batch.
func taken(topic string, offset int64) produceAnswer {
	block := &sarama.ProduceResponseBlock{Offset: offset}
	return produceAnswer{resp: &sarama.ProduceResponse{Blocks: map[string]map[int32]*sarama.ProduceResponseBlock{topic: {0: block}}}}
}

// Brokers that give no topic ids cannot say that a topic is another one; its leaders' epochs
// begin anew, and would be taken for old news for ever.
func TestATopicWithoutAnIDThatWasMadeAgainHasLeaders(t *testing.T) {
	l, _, _ := stillLoop(t, "t")
	before := viewOf("t", 0, 1)
	before.topics[0].parts[0].epoch = 5
	l.topics["t"].id = sarama.Uuid{}
	l.learn(before, testTime)
	again := viewOf("t", 0, 1)
	again.nodes[2], again.topics[0].parts[0].leader = "127.0.0.1:2", 2
	l.learn(again, testTime)
	require.Equal(t, int32(2), l.topics["t"].parts[0].node.id)
}

// A topic never loses partitions. A broker that has not heard of the new ones must not make
// us take their logs for gone, and what may be in them for unwritten.
func TestABrokerThatHasNotHeardOfNewPartitionsCostsNothing(t *testing.T) {
	l, c, acks := stillLoop(t, "t")
	l.learn(viewOf("t", 1, 2), testTime)
	key := 0
	for partitionOf([]byte(strconv.Itoa(key)), 2) != 1 {
		key++
	}
	l.accept("t", []delay.Outgoing{outgoing("t", strconv.Itoa(key), 0)}, 0, testTime)
	l.act(testTime)
	l.answered(<-c.requests, produceAnswer{err: sarama.ErrRequestTimedOut, written: true}, testTime)
	now := testTime
	for range 5 {
		now = now.Add(l.opts.Patience)
		l.learn(viewOf("t", 1, 1), now)
		l.scan(now)
		l.act(now)
	}
	require.Empty(t, acks.all())
	require.Equal(t, 2, l.topics["t"].count, "keys would go elsewhere")
}
