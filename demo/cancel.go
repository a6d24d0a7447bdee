package demo

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// endings are named records whose cancels and replacements Kafka has acknowledged.
type endings struct {
	cancelled, replaced []int
	at                  time.Time
}

// named is how many records have a name. They have the lowest ids.
func (o *Options) named() int { return o.Cancels + o.Replacements }

func nameOf(id int) []byte { return fmt.Appendf(nil, "close-order-%d", id) }

// withName gives r the key and the name of an order.
func withName(r delay.Outgoing, order int) delay.Outgoing {
	r.Key = keyOf(order)
	r.Headers = append(r.Headers, delay.Header{Key: []byte(delay.HeaderDelayName), Value: nameOf(order)})
	return r
}

// endNamed cancels or replaces the named records: even ids at once, odd ids after the kill.
func (s *show) endNamed(ctx context.Context, brokers string) error {
	if err := s.endEverySecond(ctx, brokers, 0); err != nil || s.o.named() < 2 {
		return err
	}
	select {
	case <-s.killed:
		return s.endEverySecond(ctx, brokers, 1)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *show) endEverySecond(ctx context.Context, brokers string, from int) error {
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
		successor, now, wait := s.o.Records+id, time.Now().Truncate(time.Millisecond), (s.o.MaxDelay / 2).Truncate(time.Millisecond)
		e.replaced = append(e.replaced, id)
		records = append(records, withName(record(successor, now, wait), id))
		select {
		case s.asked <- asked{successor, now.Add(wait)}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(records) == 0 {
		return nil
	}
	w, err := newWriter(brokers, len(records))
	if err != nil {
		return err
	}
	w.producer.Produce(source, records)
	if err := w.close(ctx, nil); err != nil {
		return fmt.Errorf("write the cancels and replacements: %w", err)
	}
	e.at = time.Now()
	select {
	case s.endings <- e:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
