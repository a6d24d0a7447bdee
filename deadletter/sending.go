package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// sending sends what was loaded, one transaction after the other.
type sending struct {
	*replaying
	outlet Outlet
	notes  *noting
}

func (s *sending) run(ctx context.Context, parcels <-chan *parcel) error {
	defer s.notes.end()
	for {
		select {
		case p, more := <-parcels:
			if !more {
				return nil
			}
			if err := s.pace(ctx, len(p.records)); err != nil {
				return err
			}
			if err := s.send(ctx, p); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pace waits until the rate allows some records.
func (s *sending) pace(ctx context.Context, n int) error {
	if s.req.Rate > 0 {
		now := time.Now()
		if wait := s.due.Sub(now); wait > 0 {
			if !rest(ctx, wait) {
				return context.Cause(ctx)
			}
			now = s.due
		}
		s.due = now.Add(time.Duration(float64(n) / s.req.Rate * float64(time.Second)))
	}
	return context.Cause(ctx)
}

// send sends a parcel, but for what is refused.
func (s *sending) send(ctx context.Context, p *parcel) error {
	began := time.Now()
	for wait := 50 * time.Millisecond; len(p.records) > 0; {
		var positions []delay.Position
		if _, traces := s.roll.(Tracer); traces && !s.req.To.Retry { // No consumer sees positions in a retry topic.
			positions = p.track()
		}
		at := s.opts.Now()
		err := s.transact(ctx, p)
		var refused *RefusedError
		switch {
		case err == nil:
			s.count(len(p.records), 0)
			s.notes.sent(p.log, p.below(), p.runs(positions, at))
			return nil
		case errors.As(err, &refused):
			if err := s.pass(ctx, p.log, p.refuse(refused)); err != nil {
				return err
			}
			continue
		case errors.Is(err, ErrNoTopic):
			return s.pass(ctx, p.log, p.refuseAll(whyRemade))
		case ctx.Err() != nil, errors.Is(err, ErrReplaced), errors.Is(err, ErrInDoubt), errors.Is(err, ErrStuck), time.Since(began) > s.opts.Patience:
			return err
		}
		rest(ctx, wait)
		wait = min(2*wait, 2*time.Second)
	}
	return nil
}

// transact sends once. A transaction that is under way when ctx ends may still end well.
func (s *sending) transact(ctx context.Context, p *parcel) error {
	ctx, cancel := outlive(ctx, lastGrace)
	defer cancel()
	m := Mark{Partition: p.log.Partition, Below: p.below(), Replay: s.id, TopicID: p.log.TopicID}
	err := s.outlet.Send(ctx, p.records, m)
	if !errors.Is(err, ErrInDoubt) {
		return err
	}
	return s.decide(context.WithoutCancel(ctx), m, err)
}

// decide finds out what became of a transaction whose end is not known: its mark is there or
// it is not.
func (s *sending) decide(ctx context.Context, m Mark, doubt error) error {
	s.unsettled.Store(true)
	ctx, cancel := context.WithTimeout(ctx, s.opts.Patience)
	defer cancel()
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
		marks, err := s.outlet.Own(ctx)
		switch {
		case err == nil:
			s.unsettled.Store(false)
			if slices.Contains(marks, m) {
				return nil
			}
			return errDropped
		case errors.Is(err, ErrReplaced):
			return err
		case !rest(ctx, wait):
			return fmt.Errorf("%w: %w", doubt, err)
		}
	}
}

var errDropped = errors.New("the brokers have aborted the transaction")

// refuse takes out the records that can never be written.
func (p *parcel) refuse(e *RefusedError) []Skip {
	var skips []Skip
	records, offsets := p.records[:0:0], p.offsets[:0:0]
	for i := range p.records {
		if why, ok := e.Why[i]; ok {
			skips = append(skips, Skip{Position: positionIn(p.log, p.offsets[i]), Why: why})
			continue
		}
		records, offsets = append(records, p.records[i]), append(offsets, p.offsets[i])
	}
	p.records, p.offsets = records, offsets
	return skips
}

func (p *parcel) refuseAll(why string) []Skip {
	skips := make([]Skip, len(p.offsets))
	for i, o := range p.offsets {
		skips[i] = Skip{Position: positionIn(p.log, o), Why: why}
	}
	return skips
}

func positionIn(log Log, offset int64) delay.Position {
	return delay.Position{Topic: log.Topic, Partition: log.Partition, Offset: offset}
}

// outlive gives a context that ends a while after another one.
func outlive(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		rest(out, d)
		cancel()
	})
	return out, func() {
		stop()
		cancel()
	}
}
