package produce

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// provenRecords is how many records provenProducer writes.
const provenRecords = 10

// provenProducer returns a producer that has written to the partition already, so that its next batches, of
// ten records each, are in flight together.
func provenProducer(t *testing.T, b testkafka.Broker, topic string, change func(*Options)) (*Producer, *ackLog) {
	t.Helper()
	p, acks := testProducer(t, b, func(o *Options) {
		o.MaxBatchRecords = 10
		if change != nil {
			change(o)
		}
	})
	produceNumbered(p, topic, 0, provenRecords, 1)
	acks.wait(t, provenRecords)
	return p, acks
}

// window returns two counts of a partition's batches: those in flight, and all that were sent and have no final
// outcome. It reads them on the event loop's goroutine.
func window(p *Producer, topic string, partition int) (flying, numbered int) {
	seen := make(chan [2]int)
	p.loop.inbox.post(func(time.Time) {
		part := p.loop.topics.byName[topic].parts[partition]
		seen <- [2]int{part.inFlight(), len(part.window)}
	})
	w := <-seen
	return w[0], w[1]
}

// awaitWindow waits until the partition has the maximum number of batches in flight.
func awaitWindow(t *testing.T, p *Producer, topic string) {
	t.Helper()
	require.Eventually(t, func() bool {
		flying, numbered := window(p, topic, 0)
		require.LessOrEqual(t, numbered, maxWindow)
		return flying == maxWindow
	}, testkafka.Timeout, time.Millisecond, "never five batches under way")
}

func TestAtMostFiveBatchesInFlight(t *testing.T) {
	const n = 500
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "busy"))
	p, acks := provenProducer(t, c, "busy", nil)
	release := holdBack(t, c, nil, "busy")
	produceNumbered(p, "busy", provenRecords, n, 1)
	awaitWindow(t, p, "busy")
	require.Len(t, acks.all(), provenRecords)
	release()
	requireTagsInOrder(t, acks.wait(t, n), n, 1)
	requireOnce(t, testkafka.ReadExactly(t, c, "busy", n), n)
}

// A broker that does not know our producer id accepts any first sequence number. If two batches were in flight and
// the first failed, it would write the second out of order.
func TestFirstBatchOfPartitionIsNotPipelined(t *testing.T) {
	const n = 100
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "fresh"))
	testkafka.Produce(t, c, &kgo.Record{Topic: "fresh", Key: []byte("other"), Value: []byte("0")})
	c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.NotEnoughReplicas, Count: 1})
	p, acks := testProducer(t, c, func(o *Options) { o.MaxBatchRecords = 10 })
	produceNumbered(p, "fresh", 1, n, 1)
	require.Equal(t, map[kafkaio.Class]int{0: n - 1}, classes(acks.wait(t, n-1)))
	requireOnce(t, testkafka.ReadExactly(t, c, "fresh", n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

func TestNextBatchIsSentDespiteSlowResponse(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "slow"))
	p, acks := provenProducer(t, c, "slow", nil)
	release := holdBack(t, c, nil, "slow")
	for i := provenRecords; i < provenRecords+3; i++ {
		produceNumbered(p, "slow", i, i+1, 1)
		require.Eventually(t, func() bool {
			flying, _ := window(p, "slow", 0)
			return flying == i+1-provenRecords
		}, testkafka.Timeout, time.Millisecond)
	}
	release()
	requireTagsInOrder(t, acks.wait(t, provenRecords+3), provenRecords+3, 1)
}

// One of several batches in flight fails, with each kind of error. All records must be written once and in
// order, and only a lost sequence may cause a new producer id or epoch.
func TestOrderIsKeptWhenOnePipelinedBatchFails(t *testing.T) {
	const n = 400
	for _, f := range []struct {
		fault   *kerr.Error
		renewed bool
	}{
		{kerr.NotLeaderForPartition, false},
		{kerr.LeaderNotAvailable, false},
		{kerr.NotEnoughReplicas, false},
		{kerr.KafkaStorageError, false},
		{kerr.RequestTimedOut, false}, // The broker appends the batch despite this error.
		{kerr.NotEnoughReplicasAfterAppend, false},
		{kerr.UnknownServerError, false},
		{kerr.CorruptMessage, false},
		{kerr.UnknownTopicOrPartition, false},
		{kerr.UnknownProducerID, true},
		{kerr.InvalidProducerEpoch, true},
		{kerr.ProducerFenced, true}, // Some Kafka-compatible brokers use this code for a lost sequence.
		{kerr.InvalidProducerIDMapping, true},
	} {
		for _, nth := range []int{1, 2, 4} {
			t.Run(fmt.Sprintf("%s-%d", f.fault.Message, nth), func(t *testing.T) {
				c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "busy"))
				p, acks := provenProducer(t, c, "busy", nil)
				seen := 0
				h := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: "busy", Err: f.fault, Count: 1, When: func(kmsg.Request) bool {
					seen++
					return seen >= nth
				}})
				produceNumbered(p, "busy", provenRecords, n, 1)
				got := acks.wait(t, n)
				require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
				requireTagsInOrder(t, got, n, 1)
				requireOnce(t, testkafka.ReadExactly(t, c, "busy", n), n)
				require.Equal(t, 1, h.Hits())
				require.LessOrEqual(t, counter(t, p.loop.metrics.resequenced), map[bool]int{true: 1}[f.renewed])
				require.Zero(t, counter(t, p.loop.metrics.duplicates))
			})
		}
	}
}

func TestProducerRecoversWhenBrokerForgetsSequenceNumbers(t *testing.T) {
	const n = 300
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "forgotten"))
	p, acks := provenProducer(t, c, "forgotten", nil)
	// Reject every batch in flight, and the first one repeatedly.
	h := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.OutOfOrderSequenceNumber, Count: 5})
	produceNumbered(p, "forgotten", provenRecords, n, 1)
	got := acks.wait(t, n)
	requireTagsInOrder(t, got, n, 1)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireOnce(t, testkafka.ReadExactly(t, c, "forgotten", n), n)
	require.Equal(t, 5, h.Hits())
	require.Positive(t, counter(t, p.loop.metrics.resequenced))
	require.Zero(t, counter(t, p.loop.metrics.duplicates))
}

// The connection is cut with five batches on it, of which some were written.
func TestDisconnectWithBatchesInFlightLosesNoRecords(t *testing.T) {
	const n = 400
	for applied := range maxWindow + 1 {
		t.Run(fmt.Sprintf("after %d", applied), func(t *testing.T) {
			c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "cut"))
			p, acks := provenProducer(t, c, "cut", nil)
			c.Proxy(0).DropResponses()
			var requests atomic.Int32
			cut := make(chan struct{})
			c.ControlKey(produceKey, func(kmsg.Request) (kmsg.Response, error, bool) {
				c.KeepControl()
				if requests.Add(1) != int32(applied)+1 {
					return nil, nil, false
				}
				close(cut)
				return nil, errors.New("cut by the test"), true
			})
			produceNumbered(p, "cut", provenRecords, n, 1)
			if applied < maxWindow {
				<-cut
			} else {
				require.Eventually(t, func() bool { return requests.Load() == maxWindow }, testkafka.Timeout, time.Millisecond)
				c.Proxy(0).Drop()
			}
			c.Proxy(0).Resume()
			got := acks.wait(t, n)
			require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
			requireTagsInOrder(t, got, n, 1)
			requireOnce(t, testkafka.ReadExactly(t, c, "cut", n), n)
			require.Zero(t, counter(t, p.loop.metrics.resequenced))
		})
	}
}

func TestFailuresOfPipelinedBatchesAreReportedInSendOrder(t *testing.T) {
	const n = 200
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "short"))
	p, acks := provenProducer(t, c, "short", nil)
	h := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.NotEnoughReplicas, Count: -1})
	produceNumbered(p, "short", provenRecords, n, 1)
	require.NoError(t, h.Wait(t.Context(), 1))
	setPatience(p, 300*time.Millisecond)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: provenRecords, kafkaio.Transient: n - provenRecords}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	setPatience(p, time.Minute)
	h.Remove()
	require.Nil(t, p.Resolve(t.Context(), "short"))
	produceNumbered(p, "short", provenRecords, n, 1)
	acks.wait(t, 2*n-provenRecords)
	requireOnce(t, testkafka.ReadExactly(t, c, "short", n), n)
	require.Zero(t, counter(t, p.loop.metrics.resequenced), "the numbers have a gap")
}

// A batch whose response was lost may still be queued in the broker when its partition fails. It must not be
// written afterwards, or make the broker drop a new batch with the same sequence number.
func TestGivingUpOnUnackedBatchRenewsProducerID(t *testing.T) {
	const batches = 3
	for inDoubt := range batches {
		p := &partitionState{topic: &topicState{name: "t", limit: 1 << 20}, id: identity{id: 1, generation: 1}, next: 7}
		sq := &sequencer{loopEnv: &loopEnv{}, identity: p.id, identityRequested: true}
		for i := range batches {
			b := newBatch(p, testTime)
			b.add(&delay.Outgoing{}, 10, 0)
			b.ambiguous = i == inDoubt
			p.window = append(p.window, b)
			p.sequence(b, sq.identity)
		}
		sq.rewindSequence(p)
		require.Len(t, p.queue, batches)
		require.Equal(t, identity{}, p.id, "batch %d is in doubt, so the partition waits for a new id", inDoubt)
		require.Zero(t, p.next)
	}
}

// The broker rejects each possible subset of a batch's records.
func TestSplitBatchWritesEveryOtherRecordOnceAndInOrder(t *testing.T) {
	const n = 5
	for subset := 1; subset < 1<<n; subset++ {
		t.Run(fmt.Sprintf("%0*b", n, subset), func(t *testing.T) {
			isBad := func(i int) bool { return subset>>i&1 == 1 }
			rejection := refusedWith(sarama.ErrInvalidRecord)
			block := rejection.resp.Blocks["t"][0]
			var records []delay.Outgoing
			var good []any
			for i := range n {
				records = append(records, outgoing("t", "k", i))
				if isBad(i) {
					block.RecordErrors = append(block.RecordErrors, sarama.ProduceResponseRecordError{BatchIndex: int32(i)})
				} else {
					good = append(good, records[i].Tag)
				}
			}
			l, c, acks := stillLoop(t, "t")
			l.accept("t", records, testTime.UnixMilli(), testTime)
			l.flush(testTime)
			l.brokers.handleResponse(<-c.requests, rejection, testTime)
			l.flush(testTime)

			var written []any
			for len(c.requests) > 0 {
				r := <-c.requests
				accepted := taken("t", int64(len(written)))
				require.EqualValues(t, len(written), r.parts[0].seq)
				for _, rec := range r.parts[0].batch.records {
					written = append(written, rec.Tag)
				}
				l.brokers.handleResponse(r, accepted, testTime)
				l.flush(testTime)
			}
			require.Equal(t, good, written)
			requireTagsInOrder(t, acks.all(), n, 1)
			for i, a := range acks.all() {
				require.Equal(t, isBad(i), a.Err != nil, "record %d", i)
			}
		})
	}
}

func TestOnlyRejectedRecordsFailWhenPipelining(t *testing.T) {
	const n = 200
	c := testkafka.Fake(t, kfake.SeedTopics(1, "checked"))
	p, acks := provenProducer(t, c, "checked", nil)
	hits := 0
	c.ControlKey(produceKey, func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if hits++; hits != 2 {
			return nil, nil, false
		}
		return refuseRecords(kreq.(*kmsg.ProduceRequest), 0, 5, 6), nil, true
	})
	produceNumbered(p, "checked", provenRecords, n, 1)
	got := acks.wait(t, n)
	requireTagsInOrder(t, got, n, 1)
	require.Equal(t, map[kafkaio.Class]int{0: n - 3, kafkaio.Rejected: 3}, classes(got))
	require.Len(t, testkafka.ReadExactly(t, c, "checked", n-3), n-3)
	require.Zero(t, counter(t, p.loop.metrics.resequenced))
}

// A rejected record is never retried by the caller, so one checksum error must not reject it.
func TestSingleCorruptMessageErrorIsNotPermanentFailure(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "wire"))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.CorruptMessage, Count: 1})
	p, acks := testProducer(t, c, func(o *Options) { o.Patience = time.Millisecond })
	produceNumbered(p, "wire", 0, 10, 1)
	for _, a := range acks.wait(t, 10) {
		require.True(t, a.Err == nil || a.Err.Class == kafkaio.Transient, a.Err)
	}
}
