// Package load is the load generator of the demos, `scheduler bench`, the benchmark and the soak
// test. A Plan decides when records are written, and a Sender writes them.
//
// The package starts no goroutines besides those of a Sender's producer.
package load

import (
	"cmp"
	"context"
	"time"
)

// defaultTick is the interval between writes. A busy machine cannot keep a shorter interval reliably.
const defaultTick = 10 * time.Millisecond

// Plan describes how many records are written, and how fast.
type Plan struct {
	Count    int           // the most records to write
	Duration time.Duration // the longest time to write; 0: until Count are written
	Rate     float64       // records per second; 0: as fast as they are accepted

	tick    time.Duration // the interval between two writes; 0: defaultTick
	initial int           // records written at the start, in addition to the rate
}

// Every returns a plan that writes count records, one per interval. The first is written at once.
func Every(interval time.Duration, count int) Plan {
	if interval <= 0 {
		return Plan{Count: count}
	}
	return Plan{Count: count, Rate: 1 / interval.Seconds(), tick: interval, initial: 1}
}

// Run calls the write callback repeatedly until the plan is complete, and returns the number of records written. Each call asks
// for n records, numbered from first. n is chosen to keep the plan's average rate, and may be 0.
func (p Plan) Run(ctx context.Context, start time.Time, write func(now time.Time, first, n int) error) (written int, err error) {
	tick := time.NewTicker(cmp.Or(p.tick, defaultTick))
	defer tick.Stop()
	for {
		now := time.Now()
		n, last := p.next(now.Sub(start), written)
		if err := write(now, written, n); err != nil {
			return written, err
		}
		written += n
		if last {
			return written, nil
		}
		if p.Rate == 0 && ctx.Err() == nil {
			continue
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return written, context.Cause(ctx)
		}
	}
}

// next returns how many records to write now, and whether they are the last.
func (p Plan) next(elapsed time.Duration, written int) (n int, last bool) {
	expired := p.Duration > 0 && elapsed >= p.Duration
	if expired {
		elapsed = p.Duration
	}
	n = BatchRecords
	if p.Rate > 0 {
		n = p.initial + int(elapsed.Seconds()*p.Rate) - written
	}
	n = min(n, p.Count-written)
	return n, expired || written+n == p.Count
}
