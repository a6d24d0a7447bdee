package produce

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// proxied is a test cluster, embedded or real, with a proxy in front of each broker.
type proxied interface {
	testkafka.Nodes
	Proxy(node int32) *testkafka.Proxy
}

// ended returns how many records a topic holds, by its end offsets.
func ended(t *testing.T, b testkafka.Broker, topic string) int {
	t.Helper()
	ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), topic)
	if err != nil {
		return -1
	}
	total := 0
	for _, partitions := range ends {
		for _, o := range partitions {
			total += int(o.Offset)
		}
	}
	return total
}

func TestProducerResumesWritingAfterBrokerAndNetworkFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		nodes := b.(proxied)
		t.Run("an answer that is lost after the append", func(t *testing.T) { answerLost(t, nodes) })
		t.Run("connections that break all the time", func(t *testing.T) { connectionsBreak(t, nodes) })
		t.Run("a broker that never answers", func(t *testing.T) { silentLeader(t, nodes) })
		t.Run("an offline partition", func(t *testing.T) { offlinePartition(t, nodes) })
		t.Run("transactions", func(t *testing.T) { transactorInTrouble(t, nodes) })
		// These cases need real replication.
		if cluster, ok := b.(*testkafka.Cluster); ok {
			t.Run("a follower that is frozen", func(t *testing.T) { frozenFollower(t, cluster) })
			t.Run("a broker that throttles", func(t *testing.T) { throttles(t, cluster) })
			t.Run("a leader that stops", func(t *testing.T) { leaderStops(t, cluster) })
			t.Run("too few replicas", func(t *testing.T) { tooFewReplicas(t, cluster) })
		}
	}, testkafka.WithBrokers(3), testkafka.WithProxy(), testkafka.WithProperty("replica.lag.time.max.ms", "20000"),
		testkafka.WithProperty("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"),
		testkafka.WithProperty("quota.window.num", "3"))
}

func answerLost(t *testing.T, b proxied) {
	const n = 500
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{1}, {1}}, nil)
	p, acks := testProducer(t, b, func(o *Options) { o.RequestTimeout = 500 * time.Millisecond })
	produceNumbered(p, topic, 0, n, 10)
	acks.wait(t, n)
	b.Proxy(1).DropResponses()
	produceNumbered(p, topic, n, 2*n, 10)
	// The records are in the log after several attempts on several connections, but none is acknowledged.
	require.Eventually(t, func() bool { return counter(t, p.loop.metrics.disconnected) >= 2 }, testkafka.Timeout, 10*time.Millisecond)
	require.Len(t, acks.all(), n)
	b.Proxy(1).Resume()
	got := acks.wait(t, 2*n)
	require.Equal(t, map[kafkaio.Class]int{0: 2 * n}, classes(got))
	requireTagsInOrder(t, got, 2*n, 10)
	requireOnce(t, testkafka.ReadExactly(t, b, topic, 2*n), 2*n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

func connectionsBreak(t *testing.T, b proxied) {
	const n, keys = 20_000, 50
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 6, nil)
	p, acks := testProducer(t, b, func(o *Options) { o.MaxBatchRecords = 100 })
	for i := range 20 {
		produceNumbered(p, topic, i*n/20, (i+1)*n/20, keys)
		acks.wait(t, i*n/20)
		for _, node := range b.NodeIDs() {
			b.Proxy(node).Drop()
		}
	}
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, keys)
	requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
	require.Positive(t, counter(t, p.loop.metrics.disconnected))
}

func silentLeader(t *testing.T, b proxied) {
	const n = 300
	alive, dead := testkafka.UniqueName(t)+"-alive", testkafka.UniqueName(t)+"-dead"
	b.CreateTopicOn(alive, [][]int32{{0}, {2}}, nil)
	b.CreateTopicOn(dead, [][]int32{{1}}, nil)
	p, acks := testProducer(t, testkafka.Only(b, 1), func(o *Options) { o.RequestTimeout = time.Second })
	require.Nil(t, p.Resolve(t.Context(), alive))
	require.Nil(t, p.Resolve(t.Context(), dead))
	produceNumbered(p, dead, 0, n, 1)
	acks.wait(t, n)
	b.Proxy(1).Pause()
	produceNumbered(p, dead, n, 2*n, 1)
	for i := range 20 {
		produceNumbered(p, alive, i*n, (i+1)*n, 10)
		acks.wait(t, n+(i+1)*n)
	}
	// Metadata lookups also work without the silent broker.
	require.Nil(t, p.Resolve(t.Context(), alive))
	require.Len(t, acks.all(), 21*n)
	b.Proxy(1).Resume()
	got := acks.wait(t, 22*n)
	require.Equal(t, 22*n, len(got))
	// Records that were never sent may have failed; the others are written exactly once.
	requireOnce(t, testkafka.ReadExactly(t, b, alive, 20*n), 20*n)
	requireOnce(t, testkafka.ReadExactly(t, b, dead, classes(got)[0]-20*n), classes(got)[0]-20*n)
}

func offlinePartition(t *testing.T, b proxied) {
	const n, keys = 400, 40
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{0}, {1}, {2}}, nil)
	offline := func(i int) bool { return partitionOf([]byte(strconv.Itoa(i%keys)), 3) == 1 }
	var online int
	for i := range n {
		if !offline(i) {
			online++
		}
	}
	p, acks := testProducer(t, b, nil)
	produceNumbered(p, topic, 0, keys, keys)
	acks.wait(t, keys)
	undo := b.Leaderless(topic, 1)
	produceNumbered(p, topic, keys, n, keys)
	acks.wait(t, online+keys-keys*online/n)
	setPatience(p, time.Second)
	if b.Real() {
		// A real broker has closed the idle connection, so no batch is in doubt and every record gets an outcome. The
		// embedded broker answers NOT_LEADER instead, which leaves batches in doubt.
		acks.wait(t, n)
	}
	for _, a := range acks.all() {
		if a.Err != nil {
			require.True(t, offline(a.Tag.(numberedTag).number), "record %d is not for the partition without a leader", a.Tag)
			require.Equal(t, kafkaio.Transient, a.Err.Class)
			require.Equal(t, delay.Part{Index: 1, Of: 3}, a.Err.Part)
			require.False(t, a.Uncertain)
		}
	}
	setPatience(p, time.Minute)
	undo()
	require.Eventually(t, func() bool { return p.Resolve(t.Context(), topic) == nil && b.Leader(topic, 1) == 1 }, testkafka.Timeout, 50*time.Millisecond)
	got := acks.wait(t, n)
	requireTagsInOrder(t, got, n, keys)
	// Send the failed records again after Resolve, as the forwarder does.
	require.Nil(t, p.Resolve(t.Context(), topic))
	again := 0
	for _, a := range got {
		if i := a.Tag.(numberedTag).number; a.Err != nil {
			produceNumbered(p, topic, i, i+1, keys)
			again++
		}
	}
	require.Equal(t, n, classes(acks.wait(t, n+again))[0])
	requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
}

// frozenFollower freezes a replica, so the leader answers REQUEST_TIMED_OUT although it has the batch. Topics
// without that replica must not be delayed.
func frozenFollower(t *testing.T, b *testkafka.Cluster) {
	const n = 200
	slow, well := testkafka.UniqueName(t)+"-slow", testkafka.UniqueName(t)+"-well"
	b.CreateTopicOn(slow, [][]int32{{0, 1}}, map[string]string{"min.insync.replicas": "2"})
	b.CreateTopicOn(well, [][]int32{{0, 2}}, map[string]string{"min.insync.replicas": "2"})
	p, acks := testProducer(t, b, func(o *Options) { o.RequestTimeout = time.Second })
	produceNumbered(p, slow, 0, 1, 1)
	produceNumbered(p, well, 0, 1, 1)
	acks.wait(t, 2)
	b.Freeze(1)
	produceNumbered(p, slow, 1, n, 1)
	for i := 1; i < n; i++ {
		produceNumbered(p, well, i, i+1, 1)
		acks.wait(t, 2+i)
	}
	require.Eventually(t, func() bool { return counter(t, p.loop.metrics.retries) >= 2 }, testkafka.Timeout, 10*time.Millisecond)
	b.Thaw(1)
	got := acks.wait(t, 2*n)
	require.Equal(t, map[kafkaio.Class]int{0: 2 * n}, classes(got))
	requireOnce(t, testkafka.ReadExactly(t, b, slow, n), n)
	requireOnce(t, testkafka.ReadExactly(t, b, well, n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

// throttles produces under a byte-rate quota: the broker accepts every request and returns a throttle time. The
// test broker averages the rate over about three seconds, so half of the records pass before throttling begins.
func throttles(t *testing.T, b *testkafka.Cluster) {
	const n = 150
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{0}}, nil)
	quota := func(remove bool) {
		entry := kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100_000, Remove: remove}},
		}
		got, err := testkafka.Admin(t, b).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{entry})
		require.NoError(t, err)
		require.NoError(t, got[0].Err)
	}
	quota(false)
	defer quota(true)
	awaitThrottle(t, b)
	p, acks := provenProducer(t, b, topic, nil)
	p.Produce(topic, large(topic, provenRecords, n))
	require.Eventually(t, func() bool { return throttled(p) }, testkafka.Timeout, 10*time.Millisecond)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

// awaitThrottle writes with a separate client until broker 0 throttles that client. A new quota takes a while
// to apply, and each client's usage is counted separately.
func awaitThrottle(t *testing.T, b *testkafka.Cluster) {
	t.Helper()
	const step = 100
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{0}}, nil)
	p, acks := testProducer(t, b, func(o *Options) { o.ClientID = topic })
	deadline := time.Now().Add(testkafka.Timeout)
	for n := 0; !throttled(p); n += step {
		require.True(t, time.Now().Before(deadline), "%d records of 3 kB, and no throttle", n)
		p.Produce(topic, large(topic, n, n+step))
		acks.wait(t, n+step)
	}
}

func large(topic string, from, to int) []delay.Outgoing {
	var records []delay.Outgoing
	for i := from; i < to; i++ {
		r := outgoing(topic, "0", i)
		r.Headers = []delay.Header{{Key: []byte("large"), Value: incompressible(3000)}}
		records = append(records, r)
	}
	return records
}

func throttled(p *Producer) bool {
	seen := make(chan bool)
	p.loop.inbox.post(func(time.Time) {
		n := p.loop.brokers.nodes[0]
		seen <- n != nil && !n.throttledUntil.IsZero()
	})
	return <-seen
}

func leaderStops(t *testing.T, b *testkafka.Cluster) {
	const n, keys = 30_000, 60
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}}, map[string]string{"min.insync.replicas": "2"})
	p, acks := testProducer(t, testkafka.Only(b, 2), func(o *Options) { o.MaxBatchRecords = 200 })
	for i := range 10 {
		produceNumbered(p, topic, i*n/10, (i+1)*n/10, keys)
		acks.wait(t, i*n/10)
		switch i {
		case 2:
			b.Terminate(2)
		case 5:
			b.Restart(2)
		case 7:
			b.Kill(2)
		}
	}
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, keys)
	b.Restart(2)
	requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

func tooFewReplicas(t *testing.T, b *testkafka.Cluster) {
	const n = 100
	topic := testkafka.UniqueName(t)
	b.CreateTopicOn(topic, [][]int32{{0, 2}}, map[string]string{"min.insync.replicas": "2"})
	p, acks := testProducer(t, b, func(o *Options) { o.RequestTimeout = time.Second })
	produceNumbered(p, topic, 0, n, 1)
	acks.wait(t, n)
	setPatience(p, time.Second)
	b.Terminate(2) // leaves the in-sync replicas at once
	require.Eventually(t, func() bool {
		before := len(acks.all())
		require.Nil(t, p.Resolve(t.Context(), topic))
		produceNumbered(p, topic, n, n+1, 1)
		last := acks.wait(t, before+1)[before]
		if last.Err == nil {
			n := ended(t, b, topic)
			t.Logf("still taken: %d in the log", n)
			return false
		}
		require.Equal(t, kafkaio.Transient, last.Err.Class)
		require.False(t, last.Uncertain)
		return true
	}, testkafka.Timeout, 10*time.Millisecond)
	b.Restart(2)
	ended := ended(t, b, topic)
	before := len(acks.all())
	require.Eventually(t, func() bool {
		require.Nil(t, p.Resolve(t.Context(), topic))
		produceNumbered(p, topic, ended, ended+1, 1)
		before++
		return acks.wait(t, before)[before-1].Err == nil
	}, testkafka.Timeout, 10*time.Millisecond)
	testkafka.ReadExactly(t, b, topic, ended+1)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

// The ACLs allow Describe but not Write. The metadata shows that before the first record, and the produce
// response shows it if Write is revoked later.
func TestMissingWriteACLFailsRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	b := testkafka.Start(t,
		testkafka.WithProperty("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		testkafka.WithProperty("allow.everyone.if.no.acl.found", "true"))
	forbidden, later, allowed := testkafka.UniqueName(t)+"-a", testkafka.UniqueName(t)+"-b", testkafka.UniqueName(t)+"-c"
	for _, topic := range []string{forbidden, later, allowed} {
		b.CreateTopic(topic, 2, nil)
	}
	describeOnly := func(topic string) {
		_, err := testkafka.Admin(t, b).CreateACLs(t.Context(), kadm.NewACLs().Topics(topic).
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe).Allow("User:ANONYMOUS").AllowHosts())
		require.NoError(t, err)
	}
	p, acks := testProducer(t, b, nil)
	describeOnly(forbidden)
	require.Eventually(t, func() bool {
		err := p.Resolve(t.Context(), forbidden)
		return err != nil && err.Class == kafkaio.NotAuthorized
	}, testkafka.Timeout, 50*time.Millisecond)
	produceNumbered(p, forbidden, 0, 20, 5)
	produceNumbered(p, allowed, 0, 20, 5)
	require.Equal(t, map[kafkaio.Class]int{0: 20, kafkaio.NotAuthorized: 20}, classes(acks.wait(t, 40)))
	requireOnce(t, testkafka.ReadExactly(t, b, allowed, 20), 20)

	require.Nil(t, p.Resolve(t.Context(), later))
	describeOnly(later)
	require.Eventually(t, func() bool {
		n := len(acks.all())
		produceNumbered(p, later, 0, 1, 1)
		last := acks.wait(t, n+1)[n]
		return last.Err != nil && last.Err.Class == kafkaio.NotAuthorized && !last.Uncertain
	}, testkafka.Timeout, 50*time.Millisecond)
}
