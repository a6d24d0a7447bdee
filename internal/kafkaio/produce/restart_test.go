package produce

import (
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// After a clean restart, a broker remembers only the last batch of each producer.
func TestBrokerRestartWritesNoDuplicate(t *testing.T) {
	t.Parallel()
	b := testkafka.Start(t, testkafka.WithBrokers(1), testkafka.WithProxy())
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	p, acks := provenProducer(t, b, topic, nil)
	const n = provenRecords + 10*maxWindow
	b.Proxy(0).DropResponses()
	produceNumbered(p, topic, provenRecords, n, 1)
	awaitWindow(t, p, topic)
	b.Terminate(0)
	b.Proxy(0).Resume()
	b.Restart(0)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
}

// The broker answers OUT_OF_ORDER_SEQUENCE_NUMBER as after a clean restart, but has none of the batches.
func TestBatchesThatBrokerLacksAreResentWithNewSequenceNumbers(t *testing.T) {
	const n = provenRecords + 10*maxWindow
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "lost"))
	p, acks := provenProducer(t, c, "lost", nil)
	full := make(chan struct{})
	c.ControlKey(produceKey, func(kmsg.Request) (kmsg.Response, error, bool) {
		c.SleepControl(func() { <-full })
		return nil, errors.New("cut by the test"), true
	})
	// Some batches may not have been sent when the connection is cut, so the number of rejections varies.
	refused := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.OutOfOrderSequenceNumber, Count: -1, When: func(r kmsg.Request) bool {
		var b kmsg.RecordBatch
		return b.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) == nil && b.ProducerEpoch == 0
	}})
	produceNumbered(p, "lost", provenRecords, n, 1)
	awaitWindow(t, p, "lost")
	close(full)
	got := acks.wait(t, n)
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(got))
	requireTagsInOrder(t, got, n, 1)
	requireOnce(t, testkafka.ReadExactly(t, c, "lost", n), n)
	require.Greater(t, refused.Hits(), 1, "one refusal says nothing of what follows")
	require.Equal(t, 1, counter(t, p.loop.metrics.resequenced))
}

// passingOver returns an event loop that has written one record and has two more in doubt. The broker has rejected
// the first of those two as out of order. The returned function next answers the loop's next request.
func passingOver(t *testing.T) (l *eventLoop, next func(response) *request, acks *ackLog) {
	t.Helper()
	l, c, acks := stillLoop(t, "t")
	l.opts.MaxBatchRecords = 1
	give(l, "t", 0, testTime)
	l.brokers.handleResponse(<-c.requests, taken("t", 100), testTime)
	give(l, "t", 1, testTime)
	give(l, "t", 2, testTime)
	now := testTime.Add(maxCoalesce)
	l.flush(now)
	require.Len(t, c.requests, 2)
	next = func(a response) *request {
		require.NotEmpty(t, c.requests)
		r := <-c.requests
		l.brokers.handleResponse(r, a, now)
		now = now.Add(maxBackoff)
		l.scan(now)
		l.flush(now)
		return r
	}
	next(refusedWith(sarama.ErrRequestTimedOut))
	next(refusedWith(sarama.ErrRequestTimedOut))
	next(refusedWith(sarama.ErrOutOfOrderSequenceNumber))
	return l, next, acks
}

// A recreated topic rejects any first sequence number but 0 while it is empty, and accepts any once another
// producer has written to it. So its accepting a later batch does not prove that the earlier batches were written.
func TestUnackedBatchIsResentToRecreatedTopic(t *testing.T) {
	_, next, acks := passingOver(t)
	next(taken("t", 1)) // the response to the second batch in doubt
	require.Equal(t, []kafkaio.Ack{{Tag: numberedTag{"t", 0}, Released: true}, {Tag: numberedTag{"t", 2}, Released: true}}, acks.all())
	require.Zero(t, next(taken("t", 2)).parts[0].seq)
	require.Equal(t, map[kafkaio.Class]int{0: 3}, classes(acks.all()))
}

// The acknowledged record has offset 100. The skipped batch is in the log if an offset is free for it before the accepted one.
func TestSkippedBatchIsResentOnlyIfLogHasNoRoomForIt(t *testing.T) {
	for acceptedAt, resent := range map[int64]bool{101: true, 102: false, 103: false} {
		l, next, acks := passingOver(t)
		next(taken("t", acceptedAt))
		require.Equal(t, resent, l.topics.byName["t"].parts[0].busy(), "accepted at offset %d", acceptedAt)
		if resent {
			next(taken("t", acceptedAt+1))
		}
		require.Equal(t, map[kafkaio.Class]int{0: 3}, classes(acks.all()))
	}
}

func TestCloseMarksUnackedRecordsUncertain(t *testing.T) {
	l, _, acks := passingOver(t)
	l.abandon(testTime)
	l.flush(testTime.Add(time.Minute))
	require.Len(t, acks.all(), 3)
	for _, a := range acks.all()[1:] {
		require.True(t, a.Uncertain)
	}
	l.partitions.schedule(l.topics.byName["t"].parts[0], testTime) // as a late response would
}

// refusedWith returns a response with an error code for partition 0 of topic t.
func refusedWith(code sarama.KError) response {
	a := taken("t", NoOffset)
	a.resp.Blocks["t"][0].Err = code
	return a
}

// A topic may reject records whose timestamps are too old. A batch that was in flight when a long outage
// began must not fail for that.
func TestBatchRejectedForTimestampIsResentOnceWithCurrentTime(t *testing.T) {
	l, c, acks := stillLoop(t, "t")
	give(l, "t", 0, testTime)
	l.brokers.handleResponse(<-c.requests, refusedWith(sarama.ErrRequestTimedOut), testTime)
	now := testTime.Add(time.Hour)
	c.lastUse = now
	again := func(code sarama.KError) (seq int32, ms int64) {
		l.scan(now)
		l.flush(now)
		require.Len(t, c.requests, 1)
		r := <-c.requests
		seq, ms = r.parts[0].seq, r.parts[0].batch.timestamp(0)
		l.brokers.handleResponse(r, refusedWith(code), now)
		now = now.Add(maxBackoff)
		return seq, ms
	}
	seq, ms := again(sarama.ErrInvalidTimestamp)
	require.Equal(t, testTime.UnixMilli(), ms)
	same, later := again(sarama.ErrInvalidTimestamp)
	require.Equal(t, seq, same, "the broker would not know it again")
	require.Equal(t, testTime.Add(time.Hour).UnixMilli(), later)
	l.flush(now)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.Rejected: 1}, classes(acks.all()), "it is sent once more only")
}

// Some brokers track one producer epoch for all partitions. After an epoch bump, they would reject another
// partition's batch in doubt, which would then be written twice.
func TestNoEpochBumpWhileBatchOutcomeIsUnknown(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "doubt", "forgotten"))
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "doubt", 0, 10, 1)
	produceNumbered(p, "forgotten", 0, 10, 1)
	acks.wait(t, 20)

	unsure := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: "doubt", Err: kerr.RequestTimedOut, Count: -1}) // The batch is written despite the error.
	produceNumbered(p, "doubt", 10, 20, 1)
	require.NoError(t, unsure.Wait(t.Context(), 1))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: "forgotten", Err: kerr.OutOfOrderSequenceNumber})
	produceNumbered(p, "forgotten", 10, 20, 1)
	acks.wait(t, 30)
	unsure.Remove()
	require.Equal(t, map[kafkaio.Class]int{0: 40}, classes(acks.wait(t, 40)))
	requireOnce(t, testkafka.ReadExactly(t, c, "doubt", 20), 20)
	requireOnce(t, testkafka.ReadExactly(t, c, "forgotten", 20), 20)
}
