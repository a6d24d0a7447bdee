package retry

import (
	"sync/atomic"
	"time"
)

// lease is the time after a successful commit for which this consumer is sure to own a partition, and so may start handlers.
type lease struct {
	clock    *leaseClock
	duration time.Duration // 0: the lease never expires
	end      atomic.Int64  // when the lease expires, in ns on leaseClock
}

// valid reports whether the consumer is still sure to own the partition. Each worker checks this itself, because
// after a suspension a worker may run before the partition's goroutine notices that ownership may be lost.
func (l *lease) valid(now time.Time) bool {
	return l.duration == 0 || l.clock.elapsed(now) < l.end.Load()
}

func (l *lease) endFrom(now time.Time) int64 { return l.clock.elapsed(now) + int64(l.duration) }

// leaseClock measures the time since a consumer was created, including time when the machine was suspended. Go's monotonic
// clock stops during a suspension, so by that clock a consumer could keep working after the group has removed it.
type leaseClock struct {
	start     time.Time
	boot      func() time.Duration // reads the boot time, which includes suspensions; may be nil
	startBoot time.Duration        // the boot time when this clock was created
	suspended atomic.Int64         // total suspension since start, in ns
}

// elapsed returns the time since start, in ns.
func (c *leaseClock) elapsed(now time.Time) int64 {
	return int64(now.Sub(c.start)) + c.suspended.Load()
}

// detectSuspension updates the clock's total of the time that the machine has been suspended.
func (c *leaseClock) detectSuspension() {
	if c.boot != nil {
		c.suspended.Store(int64(c.boot() - c.startBoot - time.Since(c.start)))
	}
}
