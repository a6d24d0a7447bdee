package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// refuse makes the broker answer some kinds of request for a topic with an error, until undo is called.
func (f *delayFixture) refuse(topic string, err *kerr.Error, keys ...kmsg.Key) (undo func()) {
	return f.broker.Fault(kfake.Fault{Keys: keys, Topic: topic, Err: err, Count: -1}).Remove
}

// hideTopic makes the broker deny that orders-delay exists, as one with ZooKeeper does just after its start.
func (f *delayFixture) hideTopic() (undo func()) {
	show := f.refuse("orders-delay", kerr.UnknownTopicOrPartition, kmsg.Metadata)
	var shown atomic.Bool
	// Unlike the embedded broker's own refusal, Kafka's has no offset, which proves that nothing was written.
	f.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		refusal := kmsg.ProduceResponseTopicPartition{ErrorCode: kerr.UnknownTopicOrPartition.Code, BaseOffset: -1}
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "orders-delay", Partitions: []kmsg.ProduceResponseTopicPartition{refusal}}}
		return resp, nil, !shown.Load()
	})
	return func() {
		shown.Store(true)
		show()
	}
}

// start begins a call, and returns when the producer can do no more for it without time passing.
func (f *delayFixture) start(target string, d Delayed, timeout time.Duration) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f.sendTo(target, d, timeout) }()
	synctest.Wait()
	return result
}

// loseAnswer begins a call whose record is written, but not acknowledged.
func (f *delayFixture) loseAnswer(d Delayed, timeout time.Duration) <-chan error {
	f.deaf.Store(true)
	defer f.deaf.Store(false)
	return f.start("orders", d, timeout)
}

func TestDelayProducerResolvesLostAnswerAfterTopicWasHidden(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		result := f.loseAnswer(Delayed{Value: []byte("unanswered")}, time.Minute)
		time.AfterFunc(5*time.Second, f.hideTopic())
		require.NoError(t, <-result)
		require.Equal(t, []string{"first", "unanswered"}, f.written())
	})
}

func TestDelayProducerReportsLostAnswerAsUncertainWhileTopicIsHidden(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		result := f.loseAnswer(Delayed{Value: []byte("unanswered")}, 10*time.Second)
		show := f.hideTopic()
		behind := f.start("orders", Delayed{Value: []byte("behind")}, 10*time.Second)
		err := <-result
		require.ErrorIs(t, err, ErrUncertain)
		require.NotErrorIs(t, err, ErrUnknownTopic)
		requireNotWritten(t, <-behind, ErrUnknownTopic)
		show()
		require.Equal(t, []string{"first", "unanswered"}, f.written())
	})
}

// A broker checks a batch's size and validity before it looks for a duplicate, so a changed setting can reject one that it has.
// An error about the epoch or the sequence does not show that it lacks the batch either.
func TestDelayProducerReportsRejectionAfterLostAnswerAsUncertain(t *testing.T) {
	for _, rejection := range []*kerr.Error{kerr.MessageTooLarge, kerr.InvalidRecord, kerr.InvalidProducerEpoch, kerr.OutOfOrderSequenceNumber} {
		t.Run(rejection.Message, func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				f.connect()
				result := f.loseAnswer(Delayed{Value: []byte("unanswered")}, time.Minute)
				accept := f.refuse("orders-delay", rejection, kmsg.Produce)
				require.ErrorIs(t, <-result, ErrUncertain)
				accept()
				require.NoError(t, f.send("later", 10*time.Second))
				require.Equal(t, []string{"first", "unanswered", "later"}, f.written())
			})
		})
	}
}

func TestDelayProducerClosesAtOnceAfterLostAnswerForDeletedTopic(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		result := f.loseAnswer(Delayed{Value: []byte("unanswered")}, 10*time.Second)
		f.hideTopic()
		require.ErrorIs(t, <-result, ErrUncertain)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, f.Close(ctx))
	})
}

func TestDelayProducerOutlastsBriefRefusalOfProducerID(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		time.AfterFunc(2*time.Second, f.refuse("", kerr.ClusterAuthorizationFailed, kmsg.InitProducerID))
		f.down.Store(false)
		requireNotWritten(t, f.send("hurried", time.Second), ErrForbidden)
		require.NoError(t, f.send("patient", 10*time.Second))
	})
}

func TestDelayProducerWaitsForTopicThatItHasSeen(t *testing.T) {
	for _, idle := range []time.Duration{0, 31 * time.Minute} {
		t.Run(fmt.Sprint("idle for ", idle), func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				f.connect()
				f.advance(idle)
				time.AfterFunc(8*time.Second, f.hideTopic())
				require.NoError(t, f.send("waited", 10*time.Second))
				require.Equal(t, []string{"first", "waited"}, f.written())
			})
		})
	}
}

func TestDelayProducerNamesMissingTopicAtTheDeadline(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		f.hideTopic()
		for _, timeout := range []time.Duration{5 * time.Second, time.Millisecond, 150 * time.Millisecond, time.Second} {
			began := time.Now()
			err := f.send("missing", timeout)
			require.Equal(t, timeout, time.Since(began))
			requireNotWritten(t, err, ErrUnknownTopic)
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}

		began := time.Now()
		requireNotWritten(t, f.sendTo("never-seen", Delayed{}, time.Minute), ErrUnknownTopic)
		require.Less(t, time.Since(began), time.Second)
	})
}

func keyed(n int) Delayed { return Delayed{Key: fmt.Append(nil, "order-", n)} }

func requireHashed(t *testing.T, records []*kgo.Record, partitions int) {
	t.Helper()
	hash := kgo.StickyKeyPartitioner(nil).ForTopic("")
	for _, r := range records {
		require.EqualValues(t, hash.Partition(r, partitions), r.Partition, "the partition of %s", r.Key)
	}
}

func TestDelayProducerHashesKeysForRecreatedTopic(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		target := testkafka.UniqueName(t)
		b.CreateTopic(target+"-delay", 2, nil)
		p, err := NewDelayProducer(Options{Brokers: b.Addrs()}, nil)
		require.NoError(t, err)
		defer p.Close(t.Context())
		require.NoError(t, p.SendAfter(t.Context(), target, time.Hour, Delayed{}))
		b.DeleteTopic(target + "-delay")
		require.Eventually(t, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			return errors.Is(p.SendAfter(ctx, target, time.Hour, Delayed{}), ErrUnknownTopic)
		}, testkafka.Timeout, time.Millisecond)

		b.CreateTopic(target+"-delay", 5, nil)
		results := make(chan error)
		for n := range 30 {
			go func() { results <- p.SendAfter(t.Context(), target, time.Hour, keyed(n)) }()
		}
		for range 30 {
			require.NoError(t, <-results)
		}
		requireHashed(t, testkafka.ReadExactly(t, b, target+"-delay", 30), 5)
	})
}

// The records wait behind unanswered ones, so they already have a partition when the topic is deleted.
func TestDelayProducerHashesWaitingRecordsAgainForRecreatedTopic(t *testing.T) {
	for _, partitions := range []int{1, 5} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				require.NoError(t, f.broker.DeleteTopic("orders-delay"))
				require.NoError(t, f.broker.CreateTopic("orders-delay", 2, nil))
				f.connect()
				answer := f.refuse("orders-delay", kerr.RequestTimedOut, kmsg.Produce)
				var results []<-chan error
				for n := range 30 {
					results = append(results, f.start("orders", keyed(n), time.Minute))
				}
				require.NoError(t, f.broker.DeleteTopic("orders-delay"))
				answer()
				f.advance(time.Second)
				require.NoError(t, f.broker.CreateTopic("orders-delay", int32(partitions), nil))

				written := 0
				for _, result := range results {
					if err := <-result; err != nil {
						require.ErrorIs(t, err, ErrUncertain)
					} else {
						written++
					}
				}
				require.Equal(t, 28, written, "all but the unanswered record of each partition")
				require.NoError(t, f.Close(t.Context()))
				records := f.read()
				require.Len(t, records, written)
				requireHashed(t, records, partitions)
			})
		})
	}
}
