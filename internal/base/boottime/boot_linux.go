package boottime

import (
	"sync/atomic"
	"time"

	"delay-scheduler/internal/base/rawsys"
)

var (
	processStart = time.Now()
	boot         = bootClock{kernel: kernelBootTime}
)

// Now returns the time since boot, including time in which the machine was suspended (CLOCK_BOOTTIME).
// A member uses it to tell when it may have lost its partitions. Go's monotonic clock would not do: it stands still during a
// suspend, while the group session on the broker runs out.
func Now() time.Duration {
	now := time.Now()
	return boot.at(now.Sub(processStart), time.Duration(now.UnixNano()))
}

// kernelBootTime returns CLOCK_BOOTTIME, and the monotonic time just after it.
func kernelBootTime() (boot, monotonic time.Duration) {
	boot, ok := rawsys.BootTime()
	if !ok {
		return 0, 0
	}
	return boot, time.Since(processStart)
}

const (
	// bootRefresh is how long a reading of CLOCK_BOOTTIME is reused. It is discarded earlier if the wall clock jumps by
	// bootTolerance or more relative to the monotonic clock, as it does after a suspend.
	bootRefresh   = 10 * time.Millisecond
	bootTolerance = time.Millisecond
)

// bootClock computes CLOCK_BOOTTIME as Go's monotonic time plus a cached offset, to avoid a system call on every read. The
// offset grows only when the machine is suspended. A suspend also makes the wall clock jump ahead of the monotonic clock, so
// the first read afterwards detects it and refreshes the offset.
type bootClock struct {
	kernel func() (boot, monotonic time.Duration)
	last   atomic.Pointer[bootSample]
}

// bootSample records how far CLOCK_BOOTTIME and the wall clock were ahead of the monotonic clock at the given monotonic time.
type bootSample struct{ monotonic, bootAhead, wallAhead time.Duration }

func (c *bootClock) at(monotonic, wall time.Duration) time.Duration {
	for {
		old := c.last.Load()
		if old != nil && monotonic-old.monotonic < bootRefresh && (wall-monotonic-old.wallAhead).Abs() < bootTolerance {
			return monotonic + old.bootAhead
		}
		boot, after := c.kernel()
		next := &bootSample{monotonic: monotonic, bootAhead: boot - after, wallAhead: wall - monotonic}
		// Never lower bootAhead, or boot time would go backwards. The new value is too small if this goroutine was paused between
		// reading the two clocks.
		if old != nil {
			next.bootAhead = max(next.bootAhead, old.bootAhead)
		}
		if c.last.CompareAndSwap(old, next) {
			return monotonic + next.bootAhead
		}
	}
}
