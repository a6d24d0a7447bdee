package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/offset"
	"delay-scheduler/retry"
	"delay-scheduler/scheduler"
)

var (
	_ retry.Log         = (*retryLog)(nil)
	_ retry.Resumer     = (*retryLog)(nil)
	_ retry.Outlet      = retryOutlet{}
	_ retry.Session     = (*retrySession)(nil)
	_ scheduler.Handler = retryHandler{}
)

// retryLog adapts a Fetcher to retry.Log. It copies records out of fetch responses, because a handler may
// keep them.
type retryLog struct {
	fetcher *Fetcher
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
	from   scheduler.Stream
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

func retryBatch(b *scheduler.Batch) retry.Batch {
	out := retry.Batch{
		Records: clone.Records(b.Records), Next: b.Next, Lost: b.Lost, Truncated: b.Truncated, Err: b.Err,
		Hanging: (*retry.Transaction)(b.Hanging), Reached: b.Reached,
	}
	if errors.Is(b.Err, scheduler.ErrBatchTooLarge) {
		out.Err = fmt.Errorf("%w: %w", retry.ErrBatchTooLarge, b.Err)
	}
	return out
}

type retryOutlet struct{ producer *Producer }

// Send implements retry.Outlet.
func (o retryOutlet) Send(rec delay.Outgoing, done func(error)) {
	rec.Tag = done
	o.producer.Produce(rec.Topic, []delay.Outgoing{rec})
}

// sendDone is the forward.Sink of the retry consumer's producer. It calls the callback of each acknowledged record.
func sendDone(acks []forward.Ack) {
	for i := range acks {
		done := acks[i].Tag.(func(error)) // Send stored the callback as the tag.
		done(produceError(acks[i].Err, acks[i].Uncertain))
	}
}

func produceError(err *forward.Error, uncertain bool) error {
	switch {
	case uncertain && err == nil:
		return retry.ErrUncertain
	case err == nil:
		return nil
	case uncertain:
		return fmt.Errorf("%w: %w", retry.ErrUncertain, err)
	}
	switch err.Class {
	case forward.TooLarge:
		return fmt.Errorf("%w: %w", retry.ErrTooLarge, err)
	case forward.Rejected:
		return fmt.Errorf("%w: %w", retry.ErrRejected, err)
	case forward.Fatal:
		return fmt.Errorf("%w: %w", retry.ErrFatal, err)
	case forward.Transient, forward.UnknownTopic, forward.NotAuthorized, forward.Aborted:
	}
	return err
}

type retrySession struct{ scheduler.Session }

// Commit implements retry.Session.
func (s *retrySession) Commit(commits []retry.Commit) {
	all := make([]scheduler.Commit, len(commits))
	for i, c := range commits {
		all[i] = scheduler.Commit{
			Topic: c.Topic, Partition: c.Partition, Offset: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch,
			Done: func(err error) { c.Done(commitError(err)) },
		}
	}
	s.Session.Commit(all)
}

func commitError(err error) error {
	for _, is := range [...]struct{ theirs, ours error }{
		{scheduler.ErrFenced, retry.ErrFenced},
		{scheduler.ErrGone, retry.ErrGone},
		{scheduler.ErrMetadataTooLarge, retry.ErrMetadataTooLarge},
	} {
		if errors.Is(err, is.theirs) {
			return fmt.Errorf("%w: %w", is.ours, err)
		}
	}
	return err
}

type retryHandler struct{ engine *retry.Consumer }

// Quiesce implements scheduler.Handler.
func (h retryHandler) Quiesce(ctx context.Context) { h.engine.Quiesce(ctx) }

// Release implements scheduler.Handler.
func (h retryHandler) Release(ctx context.Context) { h.engine.Release(ctx) }

// Assign implements scheduler.Handler.
func (h retryHandler) Assign(s scheduler.Session, claims []scheduler.Claim) {
	ours := make([]retry.Claim, len(claims))
	for i, c := range claims {
		ours[i] = retry.Claim{Topic: c.Topic, Partition: c.Partition, TopicID: c.TopicID, Committed: c.Committed, Metadata: c.Metadata, Epoch: c.Epoch}
	}
	h.engine.Assign(&retrySession{s}, ours)
}
