package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// resendPause keeps a call from spinning on a failure that is reported at once.
const resendPause = 100 * time.Millisecond

// ErrUncertain marks the error of a record that may be in the log, now or later. Package kafka exports it.
var ErrUncertain = errors.New("the record may still be written")

// SyncProducer writes one record for each call, and batches those of concurrent calls. It holds only the records of running
// calls, and those that it has sent without learning the outcome.
type SyncProducer struct {
	producer *Producer
	// ended has the calls whose context has ended, until their records are withdrawn. The event loop owns it.
	ended map[call]bool
}

// call is the Tag of a SyncProducer's record. It has room for one outcome.
type call chan kafkaio.Ack

// answer reports an outcome. It never blocks, not even for endedCall.
func (c call) answer(ack kafkaio.Ack) {
	select {
	case c <- ack:
	default:
	}
}

func answerCalls(acks []kafkaio.Ack) {
	for _, ack := range acks {
		ack.Tag.(call).answer(ack)
	}
}

// NewSync starts a producer without waiting for a broker.
func NewSync(o Options, log *zap.Logger) (*SyncProducer, error) {
	p, err := newProducer(o, answerCalls, log, nil)
	if err != nil {
		return nil, err
	}
	p.loop.synchronous = true
	p.loop.reportsDoubt = true
	p.loop.start()
	return &SyncProducer{producer: p, ended: map[call]bool{}}, nil
}

// Send writes a record, and retries temporary failures until ctx ends. The record's bytes must never change.
// Unless the error wraps ErrUncertain, the record is not written and never will be.
func (s *SyncProducer) Send(ctx context.Context, rec delay.Outgoing) error {
	failure := &kafkaio.Error{Class: kafkaio.Transient, Err: errNotSent}
	for ctx.Err() == nil {
		ack := s.attempt(ctx, rec)
		switch {
		case ack.Uncertain:
			return fmt.Errorf("%w: %w", ErrUncertain, withContextError(ctx, ack.Err))
		case ack.Err == nil:
			return nil
		case !s.isTemporary(rec.Topic, ack.Err):
			return notWritten(withContextError(ctx, explainFailure(rec.Topic, ack.Err)))
		}
		failure = ack.Err
		wait.Sleep(ctx, resendPause)
	}
	return notWritten(withContextError(ctx, explainFailure(rec.Topic, failure)))
}

// isTemporary reports whether a call should wait for a failure to end. A topic that has existed may only seem to be missing:
// a broker with ZooKeeper answers before it has learned of its topics.
func (s *SyncProducer) isTemporary(topic string, err *kafkaio.Error) bool {
	if errors.Is(err, sarama.ErrUnknownTopicOrPartition) {
		_, seen := s.producer.loop.topics.seen.Load(topic)
		return seen
	}
	return err.Class == kafkaio.Transient && !errors.Is(err, ErrClosed)
}

// attempt produces a record once. When ctx ends, it waits only for the event loop, which never waits for a broker.
func (s *SyncProducer) attempt(ctx context.Context, rec delay.Outgoing) kafkaio.Ack {
	c := make(call, 1)
	rec.Tag = c
	s.producer.Produce(rec.Topic, []delay.Outgoing{rec})
	select {
	case ack := <-c:
		return ack
	case <-ctx.Done():
	}
	// A loop that has ended drops this, but has then answered every call.
	s.producer.loop.inbox.post(func(time.Time) { s.end(c) })
	return <-c
}

// end lists a call for withdrawEnded. The calls that end in one turn of the loop share one search of the queues.
func (s *SyncProducer) end(c call) {
	if len(s.ended) == 0 {
		s.producer.loop.inbox.post(s.withdrawEnded)
	}
	s.ended[c] = true
}

func (s *SyncProducer) withdrawEnded(now time.Time) {
	s.producer.loop.withdraw(s.ended, now)
	clear(s.ended)
}

// Close is like Producer.Close.
func (s *SyncProducer) Close(ctx context.Context) error { return s.producer.Close(ctx) }

func notWritten(err error) error { return fmt.Errorf("the record was not written: %w", err) }

func withContextError(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return fmt.Errorf("%w: %w", ctx.Err(), err)
}

// explainFailure returns the error of an unwritten record as package kafka documents it.
func explainFailure(topic string, err *kafkaio.Error) error {
	switch {
	case err.Class == kafkaio.UnknownTopic, errors.Is(err, sarama.ErrUnknownTopicOrPartition):
		return fmt.Errorf("%w: create it with scheduler topics create", connection.ErrUnknownTopic)
	case err.Class == kafkaio.NotAuthorized:
		return acl.Name(connection.WrapForbidden(err), acl.Write, acl.Topic, topic)
	case errors.As(err, new(requestSizeError)):
		return fmt.Errorf("%w, which is Options.MaxRequestBytes in Go", err)
	default:
		return err
	}
}
