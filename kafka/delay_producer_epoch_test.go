package kafka

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// loseRequest begins a call for orders whose request does not reach the broker until deliverLate.
func (f *delayFixture) loseRequest() <-chan error {
	f.requestLimit.Store(1000)
	defer f.requestLimit.Store(0)
	return f.start("orders", Delayed{Value: make([]byte, 2000)}, time.Minute)
}

// refuseOnce makes the broker reject the next batch for orders-delay.
func (f *delayFixture) refuseOnce(err *kerr.Error) {
	f.broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "orders-delay", Err: err})
}

// bumpEpoch has an oversized record for mails abandoned, and writes the next one.
func (f *delayFixture) bumpEpoch() {
	require.NoError(f.t, f.broker.CreateTopic("mails-delay", 1, nil))
	f.requestLimit.Store(1_000_000)
	requireOversized(f.t, f.sendTo("mails", large(), time.Second))
	require.NoError(f.t, f.sendTo("mails", Delayed{}, time.Second))
}

// rejections are calls for orders whose request is lost, and cannot be resent.
var rejections = map[string]func(*delayFixture) error{
	"rejected resend": func(f *delayFixture) error {
		result := f.loseRequest()
		f.refuseOnce(kerr.InvalidRecord)
		return <-result
	},
	"lost sequence": func(f *delayFixture) error {
		result := f.loseRequest()
		f.refuseOnce(kerr.OutOfOrderSequenceNumber)
		return <-result
	},
	"recreated topic": func(f *delayFixture) error {
		result := f.loseRequest()
		require.NoError(f.t, f.broker.DeleteTopic("orders-delay"))
		f.advance(time.Second)
		require.NoError(f.t, f.broker.CreateTopic("orders-delay", 2, nil))
		return <-result
	},
}

// requireFenced checks that orders takes records, and that the lost request cannot land behind them.
func (f *delayFixture) requireFenced() {
	for n := range 8 { // These keys reach both partitions of the recreated topic.
		require.NoError(f.t, f.sendTo("orders", keyed(n), time.Second))
	}
	before := len(f.read())
	f.deliverLate()
	require.Equal(f.t, before, len(f.read()), "the abandoned record landed behind later ones")
}

func TestDelayProducerGoesOnAfterRejectionWhileAnotherCallWaitsInDoubt(t *testing.T) {
	for cause, abandon := range rejections {
		t.Run(cause, func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				require.NoError(t, f.broker.CreateTopic("mails-delay", 1, nil))
				f.connect()
				require.NoError(t, f.sendTo("mails", Delayed{}, time.Second))
				f.deaf.Store(true)
				mail := f.start("mails", Delayed{}, time.Minute)
				f.deaf.Store(false)
				accept := f.refuse("mails-delay", kerr.NotEnoughReplicas, kmsg.Produce)

				require.ErrorIs(t, abandon(f), ErrUncertain)
				f.requireFenced()

				accept()
				require.ErrorIs(t, <-mail, ErrUncertain, "the embedded broker keeps one epoch for all partitions")
				require.NoError(t, f.sendTo("mails", Delayed{}, time.Second))
				require.EqualValues(t, 3, f.broker.PartitionInfos("mails-delay")[0].HighWatermark)
			})
		})
	}
}

func TestDelayProducerFencesAbandonedRecordWhileAnotherStaysInDoubt(t *testing.T) {
	doubts := map[string]func(*delayFixture){
		"deleted topic": func(f *delayFixture) { require.NoError(f.t, f.broker.DeleteTopic("mails-delay")) },
		"revoked ACL":   func(f *delayFixture) { f.refuse("mails-delay", kerr.TopicAuthorizationFailed, kmsg.Produce) },
		"few replicas":  func(f *delayFixture) { f.refuse("mails-delay", kerr.NotEnoughReplicas, kmsg.Produce) },
	}
	causes := map[string]func(*delayFixture) error{
		"oversized record": func(f *delayFixture) error {
			f.requestLimit.Store(1_000_000)
			return f.sendTo("orders", large(), time.Second)
		},
	}
	maps.Copy(causes, rejections)
	for doubt, keepInDoubt := range doubts {
		for cause, abandon := range causes {
			t.Run(doubt+", "+cause, func(t *testing.T) {
				withDelayProducer(t, func(t *testing.T, f *delayFixture) {
					require.NoError(t, f.broker.CreateTopic("mails-delay", 1, nil))
					f.connect()
					require.NoError(t, f.sendTo("mails", Delayed{}, time.Second))
					f.deaf.Store(true)
					mail := f.start("mails", Delayed{}, time.Second)
					f.deaf.Store(false)
					keepInDoubt(f)
					require.ErrorIs(t, <-mail, ErrUncertain)

					require.ErrorIs(t, abandon(f), ErrUncertain)
					f.requireFenced()
				})
			})
		}
	}
}

// The embedded broker keeps one epoch for all partitions, so it rejects the resend without looking for a duplicate.
func TestDelayProducerDoesNotRepeatRecordInDoubtAfterEpochBump(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		result := f.loseAnswer(Delayed{Value: []byte("unanswered")}, time.Second)
		show := f.refuse("orders-delay", kerr.UnknownTopicOrPartition, kmsg.Metadata, kmsg.Produce)
		require.ErrorIs(t, <-result, ErrUncertain)
		f.bumpEpoch()
		show()
		require.Equal(t, []string{"first", "unanswered"}, f.written())
	})
}

func TestDelayProducerBumpsEpochIfRecordFellInDoubtAfterItsCallEnded(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		accept := f.refuse("orders-delay", kerr.NotEnoughReplicas, kmsg.Produce)
		require.ErrorIs(t, f.send("unanswered", time.Millisecond), ErrUncertain)
		accept()
		f.refuseOnce(kerr.MessageTooLarge) // The record moves to a new, compressed batch.
		answer := f.refuse("orders-delay", kerr.RequestTimedOut, kmsg.Produce)
		f.advance(time.Second)
		f.bumpEpoch()
		answer()
		require.Equal(t, []string{"first", "unanswered"}, f.written())
	})
}
