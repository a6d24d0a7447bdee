package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
)

// The topics of the demonstration.
const (
	source       = "orders-delay"
	deadLetters  = "orders-dlq"
	sendingTakes = 2 * time.Second // the records are written over this time
)

var targets = []devbroker.Topic{{Name: "orders", Partitions: 2}, {Name: "emails", Partitions: 2}, {Name: "payments", Partitions: 2}}

// asked is a record that was written.
type asked struct {
	id  int
	due time.Time
}

// first is the record that shows that the scheduler is there; it is not counted.
const first = -1

// produce writes one record without a delay and, once ready, o.Records with delays of 0 to
// o.MaxDelay. It reports each as it is written.
func produce(ctx context.Context, brokers string, o *Options, ready <-chan struct{}, each chan<- asked) (err error) {
	n := o.Records
	w, err := newWriter(brokers, n+1)
	if err != nil {
		return err
	}
	defer func() { err = w.close(ctx, err) }()
	w.producer.Produce(source, []delay.Outgoing{record(first, time.Now(), 0)})
	select {
	case <-ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	pace := time.NewTicker(sendingTakes / time.Duration(n))
	defer pace.Stop()
	for id := range n {
		wait := time.Duration(rand.Int64N(o.MaxDelay.Milliseconds()+1)) * time.Millisecond
		now := time.Now().Truncate(time.Millisecond)
		r := record(id, now, wait)
		if id < o.named() {
			wait = o.MaxDelay // still pending at the kill
			r = withName(record(id, now, wait), id)
		}
		select {
		case each <- asked{id, now.Add(wait)}:
		case <-ctx.Done():
			return ctx.Err()
		}
		w.producer.Produce(source, []delay.Outgoing{r})
		select {
		case <-pace.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func keyOf(id int) []byte { return fmt.Appendf(nil, "order-%d", id) }

func record(id int, now time.Time, wait time.Duration) delay.Outgoing {
	return delay.Outgoing{
		Topic: source, Key: keyOf(id), Value: strconv.AppendInt(nil, int64(id), 10), Timestamp: now.UnixMilli(), Tag: id,
		Headers: []delay.Header{
			{Key: []byte(delay.HeaderTargetTopic), Value: []byte(targets[(id+1)%len(targets)].Name)},
			{Key: []byte(delay.HeaderDelayMS), Value: strconv.AppendInt(nil, wait.Milliseconds(), 10)},
		},
	}
}
