package demo

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

// endings lists the ids of records that the demo has cancelled or replaced, with the time of Kafka's acknowledgement.
type endings struct {
	cancelled, replaced []int
	at                  time.Time
}

// named returns how many records get a delay-name header, so that the demo can cancel or replace them.
func (o *Options) named() int { return o.Cancels + o.Replacements }

func nameOf(id int) []byte { return fmt.Appendf(nil, "close-order-%d", id) }

// withName sets r's key and its delay-name header from an order number.
func withName(r delay.Outgoing, order int) delay.Outgoing {
	r.Key = keyOf(order)
	r.Headers = append(r.Headers, delay.Header{Key: []byte(delay.HeaderDelayName), Value: nameOf(order)})
	return r
}

// endNamed cancels or replaces the records that have a delay-name: even ids at once, and odd ids after the scheduler is killed.
func (s *delayDemo) endNamed(ctx context.Context, brokers string) error {
	if err := s.endAlternate(ctx, brokers, 0); err != nil || s.o.named() < 2 {
		return err
	}
	select {
	case <-s.killed:
		return s.endAlternate(ctx, brokers, 1)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *delayDemo) endAlternate(ctx context.Context, brokers string, from int) error {
	var e endings
	var records []delay.Outgoing
	for id := from; id < s.o.named(); id += 2 {
		if id < s.o.Cancels {
			e.cancelled = append(e.cancelled, id)
			records = append(records, delay.Outgoing{
				Topic: source, Key: keyOf(id), Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: nameOf(id)}},
			})
			continue
		}
		successor := s.o.Records + id
		now := time.Now().Truncate(time.Millisecond)
		wait := (s.o.MaxDelay / 2).Truncate(time.Millisecond)
		e.replaced = append(e.replaced, id)
		records = append(records, withName(record(successor, now, wait), id))
		if err := post(ctx, s.requests, request{successor, now.Add(wait)}); err != nil {
			return err
		}
	}
	if len(records) == 0 {
		return nil
	}
	if err := withSender(ctx, brokers, func(w *load.Sender) error { return w.Send(ctx, source, records) }); err != nil {
		return fmt.Errorf("write the cancels and replacements: %w", err)
	}
	e.at = time.Now()
	return post(ctx, s.endings, e)
}
