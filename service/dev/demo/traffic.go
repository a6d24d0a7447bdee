package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/service/dev/load"
)

const (
	source       = "orders-delay"
	deadLetters  = "orders-dlq"
	sendingTakes = 2 * time.Second // the records are written over this time
)

var targets = []devbroker.Topic{{Name: "orders", Partitions: 2}, {Name: "emails", Partitions: 2}, {Name: "payments", Partitions: 2}}

// request is a record that was sent, and its due time.
type request struct {
	id  int
	due time.Time
}

// probeID is the id of the first record, whose delivery shows that the scheduler is ready. It is not counted.
const probeID = -1

// writeOrders writes one test record, and waits until ready is closed to signal its delivery. It then writes o.Records
// records with random delays. Before writing a record, it sends the record's id and due time on the channel.
func writeOrders(ctx context.Context, s *load.Sender, o *Options, ready <-chan struct{}, each chan<- request) error {
	if err := s.Send(ctx, source, []delay.Outgoing{record(probeID, time.Now(), 0)}); err != nil {
		return err
	}
	select {
	case <-ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	return sendEvery(ctx, s, source, sendingTakes/time.Duration(o.Records), o.Records, func(id int) (delay.Outgoing, error) {
		wait := time.Duration(rand.Int64N(o.MaxDelay.Milliseconds()+1)) * time.Millisecond
		now := time.Now().Truncate(time.Millisecond)
		r := record(id, now, wait)
		if id < o.named() {
			wait = o.MaxDelay // so that the record is still pending when the scheduler is killed
			r = withName(record(id, now, wait), id)
		}
		return r, post(ctx, each, request{id, now.Add(wait)})
	})
}

func keyOf(id int) []byte { return fmt.Appendf(nil, "order-%d", id) }

func record(id int, now time.Time, wait time.Duration) delay.Outgoing {
	return delay.Outgoing{
		Topic: source, Key: keyOf(id), Value: strconv.AppendInt(nil, int64(id), 10), Timestamp: now.UnixMilli(),
		Headers: []delay.Header{
			{Key: []byte(delay.HeaderTargetTopic), Value: []byte(targets[(id+1)%len(targets)].Name)},
			{Key: []byte(delay.HeaderDelayMS), Value: strconv.AppendInt(nil, wait.Milliseconds(), 10)},
		},
	}
}
