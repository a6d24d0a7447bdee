package produce

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// produceKey is the API key of Produce.
const produceKey = 0

func TestLeaderMovesKeepOrder(t *testing.T) {
	t.Parallel()
	const n, keys = 20_000, 50
	c := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(12, "moving"))
	p, acks := testProducer(t, c, func(o *Options) { o.MaxBatchRecords = 50 })
	for i := range 20 {
		produceNumbered(p, "moving", i*n/20, (i+1)*n/20, keys)
		for part := range int32(12) {
			require.NoError(t, c.MoveTopicPartition("moving", part, (part+int32(i))%3))
		}
		acks.wait(t, i*n/20)
	}
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, keys)
	requireOnce(t, testkafka.ReadExactly(t, c, "moving", n), n)
	require.Positive(t, counter(t, p.loop.metrics.retries), "nothing was sent again: the leaders did not move in time")
}

// Each case injects one retriable error into some produce requests. Every record must still be written
// exactly once.
func TestRetriableErrorsCauseNoDuplicates(t *testing.T) {
	for _, fault := range []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.NotEnoughReplicas, kerr.KafkaStorageError,
		kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.UnknownServerError, kerr.CorruptMessage,
		kerr.UnknownTopicOrPartition, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch,
		kerr.PolicyViolation,
	} {
		t.Run(fault.Message, func(t *testing.T) {
			const n, keys = 2000, 20
			c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(4, "faulty"))
			h := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: "faulty", Err: fault, Count: 2})
			p, acks := testProducer(t, c, func(o *Options) { o.MaxBatchRecords = 100 })
			produceNumbered(p, "faulty", 0, n, keys)
			got := acks.wait(t, n)
			require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
			requireTagsInOrder(t, got, n, keys)
			requireOnce(t, testkafka.ReadExactly(t, c, "faulty", n), n)
			require.Equal(t, 2, h.Hits())
		})
	}
}

func TestDisconnectsLoseNoRecords(t *testing.T) {
	const n, keys = 5000, 20
	c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(4, "dropped"))
	requests := 0
	c.ControlKey(produceKey, func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		requests++
		return nil, errors.New("dropped by the test"), requests%3 == 1 && requests < 30
	})
	p, acks := testProducer(t, c, func(o *Options) { o.MaxBatchRecords = 50 })
	produceNumbered(p, "dropped", 0, n, keys)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, keys)
	requireOnce(t, testkafka.ReadExactly(t, c, "dropped", n), n)
	require.Positive(t, counter(t, p.loop.metrics.disconnected))
}

func TestRecordsFailInOrderWhenRetriesTimeOut(t *testing.T) {
	const n = 300
	c := testkafka.Fake(t, kfake.SeedTopics(1, "short"))
	h := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.NotEnoughReplicas, Count: -1})
	p, acks := testProducer(t, c, func(o *Options) { o.MaxBatchRecords = 50 })
	produceNumbered(p, "short", 0, n, 1)
	require.NoError(t, h.Wait(t.Context(), 1))
	setPatience(p, 300*time.Millisecond)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.Transient: n}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	require.ErrorContains(t, got[0].Err, "short/0")
	for _, a := range got {
		require.False(t, a.Uncertain)
	}

	// Until Resolve is called, new records fail too.
	produceNumbered(p, "short", n, n+10, 1)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.Transient: n + 10}, classes(acks.wait(t, n+10)))

	setPatience(p, time.Minute)
	h.Remove()
	require.Nil(t, p.Resolve(t.Context(), "short"))
	produceNumbered(p, "short", 0, n, 1)
	got = acks.wait(t, 2*n+10)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.Transient: n + 10, 0: n}, classes(got))
	requireOnce(t, testkafka.ReadExactly(t, c, "short", n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced), "the sequence had a gap")
}

func TestPossiblyWrittenBatchIsRetriedBeyondRetryTimeout(t *testing.T) {
	t.Parallel()
	const n = 10 // one batch, because records that were never sent may fail
	c := testkafka.Fake(t, kfake.SeedTopics(1, "unsure"))
	// The batch is written but the response is a timeout. Retries are then rejected for much longer than
	// Options.Patience, the time after which unwritten records fail.
	applied := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.RequestTimedOut})
	refused := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.NotEnoughReplicas, Count: -1})
	p, acks := testProducer(t, c, nil)
	require.Nil(t, p.Resolve(t.Context(), "unsure"))
	produceNumbered(p, "unsure", 0, n, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
	defer cancel()
	require.NoError(t, applied.Wait(ctx, 1))
	setPatience(p, 300*time.Millisecond)
	require.NoError(t, refused.Wait(ctx, 5)) // Five retries take twice as long as Patience.
	require.Empty(t, acks.all())
	refused.Remove()
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(acks.wait(t, n)))
	requireOnce(t, testkafka.ReadExactly(t, c, "unsure", n), n)
}

func TestPermanentTopicErrorFailsOnlyThatTopicsRecords(t *testing.T) {
	for _, c := range []struct {
		fault *kerr.Error
		class kafkaio.Class
	}{
		{kerr.TopicAuthorizationFailed, kafkaio.NotAuthorized},
		{kerr.UnsupportedCompressionType, kafkaio.Transient},
		{kerr.InvalidTopicException, kafkaio.UnknownTopic},
	} {
		t.Run(c.fault.Message, func(t *testing.T) {
			cluster := testkafka.Fake(t, kfake.SeedTopics(2, "refused", "open"))
			cluster.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: "refused", Err: c.fault, Count: -1})
			p, acks := testProducer(t, cluster, nil)
			produceNumbered(p, "refused", 0, 100, 5)
			produceNumbered(p, "open", 0, 100, 5)
			got := acks.wait(t, 200)
			require.Equal(t, map[kafkaio.Class]int{0: 100, c.class: 100}, classes(got))
			requireOnce(t, testkafka.ReadExactly(t, cluster, "open", 100), 100)
		})
	}
}

func TestProduceToMissingTopicFailsUntilTopicIsCreated(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "known"))
	p, acks := testProducer(t, c, nil)
	refusal := p.Resolve(t.Context(), "later")
	require.NotNil(t, refusal)
	require.Equal(t, kafkaio.UnknownTopic, refusal.Class)
	require.ErrorContains(t, refusal, "later")

	produceNumbered(p, "later", 0, 50, 5)
	produceNumbered(p, "known", 0, 50, 5)
	got := acks.wait(t, 100)
	require.Equal(t, map[kafkaio.Class]int{0: 50, kafkaio.UnknownTopic: 50}, classes(got))

	c.CreateTopic("later", 3, nil)
	require.Nil(t, p.Resolve(t.Context(), "later"))
	produceNumbered(p, "later", 0, 50, 5)
	require.Equal(t, map[kafkaio.Class]int{0: 100, kafkaio.UnknownTopic: 50}, classes(acks.wait(t, 150)))
	requireOnce(t, testkafka.ReadExactly(t, c, "later", 50), 50)
}

func TestProduceResumesAfterTopicIsRecreated(t *testing.T) {
	t.Parallel()
	c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(8, "deleted"))
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "deleted", 0, 50, 10)
	acks.wait(t, 50)
	setPatience(p, time.Second)
	c.DeleteTopic("deleted")
	produceNumbered(p, "deleted", 0, 50, 10)
	got := acks.wait(t, 100)
	require.Equal(t, map[kafkaio.Class]int{0: 50, kafkaio.UnknownTopic: 50}, classes(got))

	setPatience(p, time.Minute)
	c.CreateTopic("deleted", 2, nil)
	require.Nil(t, p.Resolve(t.Context(), "deleted"))
	produceNumbered(p, "deleted", 0, 50, 10)
	require.Equal(t, map[kafkaio.Class]int{0: 100, kafkaio.UnknownTopic: 50}, classes(acks.wait(t, 150)))
	requireOnce(t, testkafka.ReadExactly(t, c, "deleted", 50), 50)
}

func TestOversizeRecordDoesNotFailItsBatch(t *testing.T) {
	const n, large = 400, 137
	c := testkafka.Fake(t)
	c.CreateTopic("limited", 1, map[string]string{"max.message.bytes": "20000"})
	p, acks := testProducer(t, c, func(o *Options) { o.Linger = 100 * time.Millisecond })
	var records []delay.Outgoing
	for i := range n {
		r := outgoing("limited", "k", i)
		if i == large {
			r.Value = incompressible(30_000)
		}
		records = append(records, r)
	}
	p.Produce("limited", records)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n - 1, kafkaio.TooLarge: 1}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	require.NotNil(t, got[large].Err)
	require.Len(t, testkafka.ReadExactly(t, c, "limited", n-1), n-1)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

// refuseRecords builds a response that rejects the given records of a single-batch request.
func refuseRecords(req *kmsg.ProduceRequest, records ...int32) *kmsg.ProduceResponse {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	part := kmsg.NewProduceResponseTopicPartition()
	part.ErrorCode = kerr.InvalidRecord.Code
	for _, i := range records {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset = i
		part.ErrorRecords = append(part.ErrorRecords, e)
	}
	topic := kmsg.NewProduceResponseTopic()
	topic.Topic, topic.Partitions = req.Topics[0].Topic, []kmsg.ProduceResponseTopicPartition{part}
	resp.Topics = append(resp.Topics, topic)
	return resp
}

func TestOutcomesKeepSendOrderIfBrokerRejectsSomeRecords(t *testing.T) {
	const n = 40
	c := testkafka.Fake(t, kfake.SeedTopics(1, "checked"))
	c.ControlKey(produceKey, func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		return refuseRecords(kreq.(*kmsg.ProduceRequest), 0, 5, 6, n-1), nil, true
	})
	p, acks := testProducer(t, c, func(o *Options) { o.Linger = 100 * time.Millisecond })
	var records []delay.Outgoing
	for i := range n {
		records = append(records, outgoing("checked", "k", i))
	}
	p.Produce("checked", records)
	got := acks.wait(t, n)
	requireTagsInOrder(t, got, n, 1)
	for i, a := range got {
		require.Equal(t, i == 0 || i == 5 || i == 6 || i == n-1, a.Err != nil, i)
	}
	require.Equal(t, map[kafkaio.Class]int{0: n - 4, kafkaio.Rejected: 4}, classes(got))
	require.Len(t, testkafka.ReadExactly(t, c, "checked", n-4), n-4)
}

func TestRejectedBatchIsSplitUntilOnlyInvalidRecordFails(t *testing.T) {
	const n = 33
	c := testkafka.Fake(t, kfake.SeedTopics(1, "halved"))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.InvalidTimestamp, Count: -1, When: func(kreq kmsg.Request) bool {
		var b kmsg.RecordBatch
		req := kreq.(*kmsg.ProduceRequest)
		return b.ReadFrom(req.Topics[0].Partitions[0].Records) == nil && b.FirstTimestamp <= 1_000_021 && b.MaxTimestamp >= 1_000_021
	}})
	p, acks := testProducer(t, c, func(o *Options) { o.Linger = 100 * time.Millisecond })
	var records []delay.Outgoing
	for i := range n {
		r := outgoing("halved", "k", i)
		r.Timestamp = 1_000_000 + int64(i)
		records = append(records, r)
	}
	p.Produce("halved", records)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n - 1, kafkaio.Rejected: 1}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	require.NotNil(t, got[21].Err)
	require.Len(t, testkafka.ReadExactly(t, c, "halved", n-1), n-1)
}

func TestProducerTopicLookupReportsMissingOrForbiddenTopic(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "there", "forbidden"))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{3}, Topic: "forbidden", Err: kerr.TopicAuthorizationFailed, Count: -1})
	p, _ := testProducer(t, c, nil)
	require.Nil(t, p.Resolve(t.Context(), "there"))
	require.Equal(t, kafkaio.NotAuthorized, p.Resolve(t.Context(), "forbidden").Class)
	require.Equal(t, kafkaio.UnknownTopic, p.Resolve(t.Context(), "missing").Class)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, kafkaio.Transient, p.Resolve(ended, "there").Class)
}

func TestProducerTopicLookupConnectsOnlyToPartitionLeaders(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(6, "asked"))
	for part := range int32(6) {
		require.NoError(t, c.MoveTopicPartition("asked", part, part%2))
	}
	p, _ := testProducer(t, c, nil)
	require.Nil(t, p.Resolve(t.Context(), "asked"))
	connected := func() (n int) {
		seen := make(chan int)
		p.loop.inbox.post(func(time.Time) {
			up := 0
			for _, n := range p.loop.brokers.nodes {
				if n.fast != nil && n.fast.up {
					up++
				}
			}
			seen <- up
		})
		return <-seen
	}
	require.Eventually(t, func() bool { return connected() == 2 }, testkafka.Timeout, time.Millisecond)
	require.Nil(t, p.Resolve(t.Context(), "asked"))
	require.Equal(t, 2, connected())
}

func TestInitProducerIDIsRetried(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "numbered"))
	h := c.Fault(kfake.Fault{Keys: []kmsg.Key{22}, Err: kerr.CoordinatorLoadInProgress, Count: 3})
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "numbered", 0, 10, 1)
	require.Equal(t, map[kafkaio.Class]int{0: 10}, classes(acks.wait(t, 10)))
	require.Equal(t, 3, h.Hits())
}

func TestRecordsFailAsUnauthorizedIfProducerIDIsDenied(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "numbered"))
	refused := c.Fault(kfake.Fault{Keys: []kmsg.Key{22}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "numbered", 0, 10, 1)
	require.NoError(t, refused.Wait(t.Context(), 2)) // The second request shows that the first response has arrived.
	setPatience(p, 200*time.Millisecond)
	got := acks.wait(t, 10)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.NotAuthorized: 10}, classes(got))
	require.ErrorContains(t, got[0].Err, "producer id")
}

func TestRecordsAreWrittenOnceAfterProducerForgetsIdleTopic(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "idle", "busy"))
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "idle", 0, 10, 1)
	produceNumbered(p, "busy", 0, 10, 1)
	acks.wait(t, 20)
	p.loop.inbox.post(func(now time.Time) {
		p.loop.topics.byName["idle"].usedAt = now.Add(-2 * topicIdle)
		p.loop.cleanup(now)
	})
	produceNumbered(p, "idle", 10, 20, 1)
	acks.wait(t, 30)
	produceNumbered(p, "busy", 10, 20, 1)
	require.Equal(t, map[kafkaio.Class]int{0: 40}, classes(acks.wait(t, 40)))
	requireOnce(t, testkafka.ReadExactly(t, c, "idle", 20), 20)
	requireOnce(t, testkafka.ReadExactly(t, c, "busy", 20), 20)
}
