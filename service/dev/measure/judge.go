package measure

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

// judge reads the target and dead-letter topics from the start, and counts the delivered records and their lateness.
func (r *run) judge(ctx context.Context) error {
	r.tally = newTally(r.began.Unix())
	r.result.DeadLetters = 0
	var read atomic.Int64
	reported := time.Now()
	var mu sync.Mutex // guards reported
	for _, topic := range r.Topics.Targets {
		_, err := Scan(ctx, r.admin, r.Cluster, topic, func(_ int32, records []delay.Record) error {
			n := int(read.Add(int64(len(records))))
			mu.Lock()
			if time.Since(reported) > pollInterval {
				reported = time.Now()
				r.report("reading the targets", n, r.result.Records, -1)
			}
			mu.Unlock()
			return r.tally.add(records)
		})
		if err != nil {
			return err
		}
	}
	return r.countDeadLetters(ctx)
}

// countDeadLetters counts the run's dead letters, and keeps the reason of the first.
func (r *run) countDeadLetters(ctx context.Context) error {
	var mu sync.Mutex
	_, err := Scan(ctx, r.admin, r.Cluster, r.Topics.DeadLetters, func(_ int32, records []delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		for i := range records {
			if m, err := readMarker(&records[i]); err == nil && m.number >= warmUp {
				continue
			}
			r.result.DeadLetters++
			if r.result.RefusedReason == "" {
				r.result.RefusedReason = reason(records[i].Headers)
			}
		}
		return nil
	})
	return err
}

func reason(headers []delay.Header) string {
	return fmt.Sprintf("%s: %s", delay.Find(headers, delay.HeaderDLQReason), delay.Find(headers, delay.HeaderDLQDetail))
}

// copy measures the baseline: it copies the source to another topic without a scheduler. It also measures how long
// the records took to be appended to the source.
func (r *run) copy(ctx context.Context) error {
	if r.Topics.Copy == "" {
		return nil
	}
	s, err := r.sender()
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(cancelled()) }() // Only matters after an error; otherwise s is already closed.
	// Fetch the topic's metadata now, so that the lookup is not part of the measured time.
	if err := s.Resolve(ctx, r.Topics.Copy); err != nil {
		return err
	}
	c := copier{to: r.Topics.Copy, sender: s, written: NewHistogram(), least: math.MaxInt64}
	began, err := Scan(ctx, r.admin, r.Cluster, r.Topics.Source, func(_ int32, records []delay.Record) error {
		n, err := c.writeBatch(ctx, records)
		r.report("copying for the baseline", n, r.result.Records, -1)
		return err
	})
	if err == nil {
		err = s.Close(ctx)
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", r.Topics.Source, err)
	}
	r.result.Copy = speedOf(c.copied, time.Since(began))
	r.result.Write = latenessOf(c.written)
	r.result.ClockBehind = max(-c.least, 0)
	return nil
}

type copier struct {
	to     string
	sender *load.Sender

	mu      sync.Mutex // guards what follows
	copied  int
	written *Histogram // ms from sending a record to its append in the source
	least   int64      // the shortest time from sending to append, in ms; negative if the brokers' clock is behind
}

func (c *copier) writeBatch(ctx context.Context, records []delay.Record) (n int, err error) {
	out := make([]delay.Outgoing, len(records))
	for i := range records {
		out[i] = delay.Outgoing{Key: records[i].Key, Value: records[i].Value, Headers: records[i].Headers}
	}
	c.mu.Lock()
	for i := range records {
		if m, err := readMarker(&records[i]); err == nil && m.number < warmUp {
			c.written.Add(records[i].Timestamp - m.sent)
			c.least = min(c.least, records[i].Timestamp-m.sent)
		}
	}
	c.copied += len(records)
	n = c.copied
	c.mu.Unlock()
	return n, c.sender.Send(ctx, c.to, out)
}

func (r *run) conclude() {
	t := r.tally
	res := &r.result
	res.Forwarded = t.late.Count()
	res.Late = latenessOf(t.late)
	res.Early = t.early
	res.EarlyMost = t.worstEarly
	res.Duplicates = t.duplicates
	res.Lost = max(res.Records-res.Forwarded-res.DeadLetters, 0)
	res.BrokerStamped = t.unstamped == 0
	res.Seconds = t.series.seconds()
	if res.Forwarded > 0 {
		res.Forwards = speedOf(res.Forwarded, time.UnixMilli(t.last).Sub(r.firstDue))
	}
}
