package runner

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/produce"
)

const (
	// clockTolerance is how far the local clock may be ahead of the brokers' and still be used. The brokers' time is known only
	// to within the latency of a write, and using it makes runs later by that much.
	clockTolerance = 2 * time.Second
	// clockCheckEvery is the shortest time between two checks. Each leaves a tombstone in a schedule topic.
	clockCheckEvery = time.Minute
	// clockCheckTimeout bounds one check, during which runs wait.
	clockCheckTimeout = 5 * time.Second
)

// clock is the local clock, or the brokers' while the local one is ahead of it. By a fast clock, a takeover would look like
// downtime and skip runs, and the committed time would be in the future, where no change of a schedule can reach.
type clock struct {
	local func() time.Time
	ask   func(ctx context.Context, topic string, partition int32) (time.Time, error)
	// skippedTo is the time, in epoch ms, to which a test clock was last moved.
	skippedTo atomic.Int64

	checking sync.Mutex // held during a check, so that other partitions wait for its result; guards checked
	checked  time.Time

	mu       sync.Mutex // guards the fields below
	brokers  time.Time  // the brokers' time at answered; zero unless the local clock was ahead
	answered time.Time  // has a monotonic reading
	failed   bool       // the last check failed, and another may succeed
}

func (c *clock) now() time.Time {
	local := c.local()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.brokers.IsZero() {
		return local
	}
	if brokers := c.brokers.Add(time.Since(c.answered)); brokers.Before(local) {
		return brokers
	}
	return local
}

// ahead returns how far the local clock is ahead of the brokers', or 0 if that is within clockTolerance.
func (c *clock) ahead() time.Duration {
	if ahead := c.local().Sub(c.now()); ahead > clockTolerance {
		return ahead
	}
	return 0
}

// needsCheck reports whether the last check has left the clock in doubt.
func (c *clock) needsCheck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failed || !c.brokers.IsZero()
}

// check compares the clocks, unless that was just done. After an error, the last result stays in use.
func (c *clock) check(ctx context.Context, topic string, partition int32) error {
	c.checking.Lock()
	defer c.checking.Unlock()
	if time.Since(c.checked) < clockCheckEvery {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, clockCheckTimeout)
	defer cancel()
	asked := c.local()
	brokers, err := c.ask(limited, topic, partition)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the partition is given up, and the next one checks again
	}
	c.checked = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = err != nil && !errors.Is(err, connection.ErrForbidden)
	if err != nil {
		return err
	}
	c.brokers = time.Time{}
	if asked.Sub(brokers) > clockTolerance {
		c.brokers = brokers
		c.answered = time.Now()
	}
	return nil
}

// checkClock compares the local clock with the brokers'.
func (p *partition) checkClock(ctx context.Context) {
	ctx, cancel := p.untilStop(ctx)
	defer cancel()
	if err := p.clock.check(ctx, p.topic, p.id); err != nil {
		p.log.Warn("the brokers' time is unknown, so a fast clock on this machine would skip runs: reading it needs Write on the schedule topic", zap.Error(err))
	}
}

// brokerTime returns a function that reads the brokers' time, as the timestamp that a schedule topic gives a new record.
// kafkaadmin.BrokerClock would need an optional ACL and a commit, which a first start does not have yet.
func brokerTime(cluster connection.Options) func(context.Context, string, int32) (time.Time, error) {
	return func(ctx context.Context, topic string, partition int32) (time.Time, error) {
		writer, err := produce.NewWriter(ctx, cluster, topic, len(spec.ClockKey))
		if err != nil {
			return time.Time{}, err
		}
		defer writer.Close()
		if err := writer.WriteTo(ctx, partition, spec.Tombstone(topic, spec.ClockKey)); err != nil {
			return time.Time{}, err
		}
		select {
		case written := <-writer.Results():
			if written.Err != nil || written.Timestamp <= 0 {
				return time.Time{}, cmp.Or(written.Err, errors.New("the broker returned no timestamp"))
			}
			return time.UnixMilli(written.Timestamp), nil
		case <-ctx.Done():
			return time.Time{}, context.Cause(ctx)
		}
	}
}
