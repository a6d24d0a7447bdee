package pending

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func (f *fixture) confirmationOf(offsets ...int64) *kgo.Record {
	out := (&delay.Control{Topic: f.topic, TopicID: f.id().String(), Partition: 1, Offsets: offsets}).Confirmation()
	return f.record(string(out.Key), string(out.Value), delay.HeaderDelayCancel, string(out.Headers[0].Value))
}

// forgetReceipts commits everything below an offset as complete, and says no more.
func (f *fixture) forgetReceipts(below int64) {
	tracker := f.tracker(2)
	tracker.Advance(below)
	f.commit(tracker)
}

func TestConfirmedCancelOutlastsItsReceipt(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "cancelled", 0), f.delayed("", "sent", 0))
	f.own().Send(1)

	require.Equal(t, map[int64]Outcome{0: Cancelled, 1: AlreadySent}, f.outcomes(Change{Action: Cancel, All: true, By: "ann", Reason: "paid"}))

	f.forgetReceipts(4)
	d := f.show(0)
	require.Equal(t, []any{StateCancelled, f.at(2), "paid"}, []any{d.State, d.EndedBy, d.Changes[0].Reason})
	require.Equal(t, StateUnknown, f.show(1).State)
}

func TestConfirmationEndsOnlyCompleteRecords(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	original := f.delayed("", "carried while it was cancelled", 0)
	f.produce(original)
	f.carry(original)
	f.produce(f.controlOf(0), f.delayed("", "pending", time.Hour), f.confirmationOf(0, 1, 3))
	f.forgetReceipts(3)

	require.Equal(t, StateCancelled, f.show(0).State)
	require.Equal(t, StatePending, f.show(3).State)
}

func TestCancelOfHeldRecordIsNotConfirmedAsUnsent(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "held", 0))
	o := f.own()
	o.Tracker.SetHold(&offset.Hold{Below: 1, Due: time.Now().Add(time.Minute).UnixMilli()})
	o.read()
	require.Equal(t, StateHeld, f.show(0).State)

	require.Equal(t, map[int64]Outcome{0: Cancelled}, f.outcomes(Change{Action: Cancel, All: true}))

	require.EqualValues(t, 2, o.Tracker.Next(), "only the cancel is written")
}

// noConfirmations is a writer that fails for confirmations.
type noConfirmations struct{ writer }

func (w noConfirmations) write(ctx context.Context, partition int32, records []delay.Outgoing) []produce.Written {
	if delay.IsVerdictRequest(&delay.Record{Key: records[0].Key, Headers: records[0].Headers}) {
		return []produce.Written{{Err: errors.New("no leader")}}
	}
	return w.writer.write(ctx, partition, records)
}

func TestCancelSaysIfItsConfirmationIsNotWritten(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "a", time.Hour))
	connect := f.newWriter
	f.newWriter = func(ctx context.Context, topic string) (writer, error) {
		w, err := connect(ctx, topic)
		return noConfirmations{w}, err
	}

	results, sum := f.apply(f.plan(Change{Action: Cancel, All: true}))

	require.True(t, sum.Complete)
	require.Contains(t, results[0].Detail, "the confirmation was not written: no leader")
}
