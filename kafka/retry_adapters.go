package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/offset"
	"delay-scheduler/retry"
)

var (
	_ retry.Log       = (*retryLog)(nil)
	_ retry.Resumer   = (*retryLog)(nil)
	_ retry.Outlet    = retryOutlet{}
	_ retry.Session   = (*retrySession)(nil)
	_ kafkaio.Handler = retryHandler{}
)

// retryLog adapts a Fetcher to retry.Log. It copies records out of fetch responses, because a handler may
// keep them.
type retryLog struct {
	fetcher *fetch.Fetcher
	wg      sync.WaitGroup
}

// Open implements retry.Log.
func (l *retryLog) Open(topic string, partition int32, from int64) retry.Stream {
	return l.Resume(topic, partition, offset.TopicID{}, from, offset.Position{})
}

// Resume implements retry.Resumer.
func (l *retryLog) Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) retry.Stream {
	ctx, cancel := context.WithCancel(context.Background())
	s := &retryStream{from: l.fetcher.Resume(topic, partition, id, from, reached), out: make(chan retry.Batch), cancel: cancel}
	l.wg.Go(func() { s.run(ctx) })
	return s
}

// close stops the fetcher and waits for the streams' goroutines. All streams must be closed first.
func (l *retryLog) close() {
	l.fetcher.Close()
	l.wg.Wait()
}

type retryStream struct {
	from   kafkaio.Stream
	out    chan retry.Batch
	cancel context.CancelFunc
}

// Batches implements retry.Stream.
func (s *retryStream) Batches() <-chan retry.Batch { return s.out }

// Close implements retry.Stream.
func (s *retryStream) Close() {
	s.from.Close()
	s.cancel()
}

func (s *retryStream) run(ctx context.Context) {
	for {
		select {
		case b := <-s.from.Batches():
			out := retryBatch(&b)
			b.GiveBack()
			select {
			case s.out <- out:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func retryBatch(b *kafkaio.Batch) retry.Batch {
	out := retry.Batch{
		Records: clone.Records(b.Records), Next: b.Next, Lost: b.Lost, Truncated: b.Truncated, Err: b.Err,
		Hanging: (*retry.Transaction)(b.Hanging), Reached: b.Reached,
	}
	if errors.Is(b.Err, kafkaio.ErrBatchTooLarge) {
		out.Err = fmt.Errorf("%w: %w", retry.ErrBatchTooLarge, b.Err)
	}
	return out
}

type retryOutlet struct{ producer *produce.Producer }

// Send implements retry.Outlet.
func (o retryOutlet) Send(rec delay.Outgoing, done func(error)) {
	rec.Tag = done
	o.producer.Produce(rec.Topic, []delay.Outgoing{rec})
}

// sendDone is the kafkaio.Sink of the retry consumer's producer. It calls the callback of each acknowledged record.
func sendDone(acks []kafkaio.Ack) {
	for i := range acks {
		done := acks[i].Tag.(func(error)) // Send stored the callback as the tag.
		done(produceError(acks[i].Err, acks[i].Uncertain))
	}
}

func produceError(err *kafkaio.Error, uncertain bool) error {
	switch {
	case uncertain && err == nil:
		return retry.ErrUncertain
	case err == nil:
		return nil
	case uncertain:
		return fmt.Errorf("%w: %w", retry.ErrUncertain, err)
	}
	switch err.Class {
	case kafkaio.TooLarge:
		return fmt.Errorf("%w: %w", retry.ErrTooLarge, err)
	case kafkaio.Rejected:
		return fmt.Errorf("%w: %w", retry.ErrRejected, err)
	case kafkaio.Fatal:
		return fmt.Errorf("%w: %w", retry.ErrFatal, err)
	case kafkaio.Transient, kafkaio.UnknownTopic, kafkaio.NotAuthorized, kafkaio.Aborted:
	}
	return err
}

type retrySession struct{ kafkaio.Session }

// Commit implements retry.Session.
func (s *retrySession) Commit(commits []retry.Commit) {
	all := make([]kafkaio.Commit, len(commits))
	for i, c := range commits {
		all[i] = kafkaio.Commit{
			Topic: c.Topic, Partition: c.Partition, Offset: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch,
			Done: func(err error) { c.Done(commitError(err)) },
		}
	}
	s.Session.Commit(all)
}

func commitError(err error) error {
	for _, is := range [...]struct{ theirs, ours error }{
		{kafkaio.ErrFenced, retry.ErrFenced},
		{kafkaio.ErrGone, retry.ErrGone},
		{kafkaio.ErrMetadataTooLarge, retry.ErrMetadataTooLarge},
	} {
		if errors.Is(err, is.theirs) {
			return fmt.Errorf("%w: %w", is.ours, err)
		}
	}
	return err
}

type retryHandler struct{ engine *retry.Consumer }

// Quiesce implements kafkaio.Handler.
func (h retryHandler) Quiesce(ctx context.Context) { h.engine.Quiesce(ctx) }

// Release implements kafkaio.Handler.
func (h retryHandler) Release(ctx context.Context) { h.engine.Release(ctx) }

// Assign implements kafkaio.Handler.
func (h retryHandler) Assign(s kafkaio.Session, claims []kafkaio.Claim) {
	ours := make([]retry.Claim, len(claims))
	for i, c := range claims {
		ours[i] = retry.Claim{Topic: c.Topic, Partition: c.Partition, TopicID: c.TopicID, Committed: c.Committed, Metadata: c.Metadata, Epoch: c.Epoch}
	}
	h.engine.Assign(&retrySession{s}, ours)
}
