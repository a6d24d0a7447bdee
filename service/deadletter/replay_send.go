package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// sender writes a replay's batches to Kafka, one transaction at a time.
type sender struct {
	*replayJob
	producer Producer
	recorder *recorder
	limits   sizeLimits
}

func (s *sender) run(ctx context.Context, batches <-chan *replayBatch) error {
	defer s.recorder.end()
	for {
		select {
		case b, more := <-batches:
			if !more {
				return nil
			}
			if err := s.sendBatch(ctx, b); err != nil {
				return err
			}
			close(b.sent)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// sendBatch sends a batch in as few transactions as the targets' size limits allow.
func (s *sender) sendBatch(ctx context.Context, b *replayBatch) error {
	if err := s.pace(ctx, len(b.records)); err != nil {
		return err
	}
	for len(b.records) > 0 {
		var n int
		err := s.retry(ctx, func(error) bool { return true }, func(ctx context.Context) (err error) {
			n, err = s.fitting(ctx, b)
			return err
		})
		if err == nil {
			err = s.sendAdmitted(ctx, b.cut(n))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendAdmitted sends a batch in as few transactions as the targets' rate limits allow.
func (s *sender) sendAdmitted(ctx context.Context, b *replayBatch) error {
	for len(b.records) > 0 {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		n, err := s.admit(ctx, b)
		if err == nil {
			err = s.send(ctx, b.cut(n))
		}
		if s.throttle != nil {
			s.throttle.Settle()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sender) pace(ctx context.Context, n int) error {
	if s.req.Rate > 0 {
		now := time.Now()
		if d := s.nextSend.Sub(now); d > 0 {
			if !wait.Sleep(ctx, d) {
				return context.Cause(ctx)
			}
			now = s.nextSend
		}
		s.nextSend = now.Add(time.Duration(float64(n) / s.req.Rate * float64(time.Second)))
	}
	return context.Cause(ctx)
}

// send commits a batch, skipping the records that the target rejects.
func (s *sender) send(ctx context.Context, b *replayBatch) error {
	if err := s.skipExpired(ctx, b); err != nil || len(b.records) == 0 {
		return err
	}
	began := time.Now()
	b.renewDue(s.opts.Now())
	recordMerges := s.mergeRecorder(b)
	b.arrange()
	if err := recordMerges(ctx); err != nil {
		return err
	}
	for backoff := 50 * time.Millisecond; len(b.records) > 0; {
		var positions []delay.Position
		// Remember the offsets written, so that a record that fails again can be traced to this replay. Skip retry topics: a dead
		// letter names the offset that its consumer read, and consumers do not read retry topics.
		if _, traces := s.journal.(Tracer); traces && !s.req.To.Retry {
			positions = b.track()
		}
		at := s.opts.Now()
		err := s.transact(ctx, b)
		var refused *RefusedError
		switch {
		case err == nil:
			s.count(len(b.records)+b.merged(), b.merged(), nil)
			s.recorder.sent(b.log, b.below(), b.runs(positions, at))
			return nil
		case errors.As(err, &refused):
			if err := s.recordSkips(ctx, b.log, b.reject(refused.Why)); err != nil {
				return err
			}
			if err := recordMerges(ctx); err != nil {
				return err
			}
			continue
		case errors.Is(err, ErrNoTopic):
			return s.recordSkips(ctx, b.log, b.rejectAll(refetch.WhyRecreated))
		case ctx.Err() != nil, errors.Is(err, ErrReplaced), errors.Is(err, ErrInDoubt), errors.Is(err, ErrStuck), time.Since(began) > s.opts.Patience:
			return err
		}
		wait.Sleep(ctx, backoff)
		backoff = min(2*backoff, 2*time.Second)
		if err := s.checkTargets(b, len(b.records)); err != nil {
			return err
		}
	}
	return nil
}

// mergeRecorder returns a function that tells the journal how many dead letters a batch merges, if that has changed. The batch
// must still be in offset order.
func (s *sender) mergeRecorder(b *replayBatch) func(context.Context) error {
	journal, ok := s.journal.(MergeJournal)
	from := b.letters[0].offset
	recorded := 0
	return func(ctx context.Context) error {
		if !ok || b.merged() == recorded {
			return nil
		}
		recorded = b.merged()
		return s.retryStore(ctx, func(ctx context.Context) error {
			return journal.Merging(ctx, s.id, s.resumes, b.log, from, int64(recorded))
		})
	}
}

// transact makes one attempt to commit a batch. After ctx ends, the attempt continues for at most stopGrace.
func (s *sender) transact(ctx context.Context, b *replayBatch) error {
	ctx, cancel := withGrace(ctx, stopGrace)
	defer cancel()
	m := Checkpoint{Partition: b.log.Partition, Below: b.below(), Replay: s.id, TopicID: b.log.TopicID}
	err := s.producer.Send(ctx, b.records, m)
	if !errors.Is(err, ErrInDoubt) {
		return err
	}
	return s.resolveInDoubt(context.WithoutCancel(ctx), m, err)
}

// resolveInDoubt finds out whether a transaction with an unknown outcome has committed, by checking whether Kafka
// has its checkpoint.
func (s *sender) resolveInDoubt(ctx context.Context, m Checkpoint, doubt error) error {
	s.unrecorded.Store(true)
	ctx, cancel := context.WithTimeout(ctx, s.opts.Patience)
	defer cancel()
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, 2*time.Second) {
		checkpoints, err := s.producer.Own(ctx)
		switch {
		case err == nil:
			s.unrecorded.Store(false)
			if slices.Contains(checkpoints, m) {
				return nil
			}
			return errAborted
		case errors.Is(err, ErrReplaced):
			return err
		case !wait.Sleep(ctx, backoff):
			return fmt.Errorf("%w: %w", doubt, err)
		}
	}
}

var errAborted = errors.New("the brokers have aborted the transaction")

// withGrace returns a context that ends d after ctx.
func withGrace(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		wait.Sleep(out, d)
		cancel()
	})
	return out, func() {
		stop()
		cancel()
	}
}

// track returns a slice in which Producer.Send will store the position at which it wrote each record of the batch.
func (b *replayBatch) track() []delay.Position {
	positions := make([]delay.Position, len(b.records))
	for i := range b.records {
		b.records[i].Tag = &positions[i]
	}
	return positions
}

// runs merges the positions that the producer reported into ranges of consecutive offsets.
func (b *replayBatch) runs(positions []delay.Position, at time.Time) []Run {
	var runs []Run
	ends := map[delay.Position]int{} // maps the position just after each run to the run's index
	for i, pos := range positions {
		if pos.IsZero() {
			continue
		}
		n, ok := ends[pos]
		delete(ends, pos)
		if !ok || len(runs[n].Sources) == MaxRun {
			n = len(runs)
			runs = append(runs, Run{First: pos, At: at})
		}
		runs[n].Sources = append(runs[n].Sources, b.letters[i].offset)
		runs[n].Repeats += len(b.repeats[b.letters[i].offset])
		pos.Offset++
		ends[pos] = n
	}
	return runs
}

// place chooses the target partition for a replayed record. rec is the dead letter, not the outgoing record, because
// only the dead letter still has the headers in which frameworks such as Spring name the original partition.
func (l *loader) place(rec *delay.Record, target string) delay.Placement {
	switch {
	case l.cluster.Partitioner == nil:
		return delay.Placement{}
	case l.letter.Route().Doubt != "": // The headers disagree on the record's origin, so ignore the partition they name.
		return l.cluster.Partitioner(target).Place(target, nil)
	}
	return l.cluster.Partitioner(target).Place(target, rec.Headers)
}
