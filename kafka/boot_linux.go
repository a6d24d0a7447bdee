package kafka

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

var (
	processStart = time.Now()
	boot         = bootClock{kernel: kernelBootTime}
)

// BootTime returns the time since boot, including suspends (CLOCK_BOOTTIME). Partition leases use it because they must
// expire while the machine is suspended, as the group session does. Go's monotonic clock stands still during a suspend.
func BootTime() time.Duration {
	now := time.Now()
	return boot.at(now.Sub(processStart), time.Duration(now.UnixNano()))
}

// kernelBootTime returns CLOCK_BOOTTIME, and the monotonic time just after it.
func kernelBootTime() (boot, monotonic time.Duration) {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return 0, 0
	}
	return time.Duration(ts.Nano()), time.Since(processStart)
}

const (
	// The kernel is asked again after bootRefresh, or when the wall clock has moved by bootTolerance against the monotonic one.
	bootRefresh   = 10 * time.Millisecond
	bootTolerance = time.Millisecond
)

// bootClock derives boot time from the monotonic clock, because CLOCK_BOOTTIME needs a system call. The two differ by the time
// suspended. A suspend also moves the wall clock ahead of the monotonic one, so the first reading after it notices.
type bootClock struct {
	kernel func() (boot, monotonic time.Duration)
	last   atomic.Pointer[bootSample]
}

// bootSample says how far the boot clock and the wall clock were ahead of the monotonic clock at one of its times.
type bootSample struct{ monotonic, bootAhead, wallAhead time.Duration }

func (c *bootClock) at(monotonic, wall time.Duration) time.Duration {
	for {
		old := c.last.Load()
		if old != nil && monotonic-old.monotonic < bootRefresh && (wall-monotonic-old.wallAhead).Abs() < bootTolerance {
			return monotonic + old.bootAhead
		}
		boot, after := c.kernel()
		next := &bootSample{monotonic: monotonic, bootAhead: boot - after, wallAhead: wall - monotonic}
		if old != nil { // A pause between the two reads makes the difference too small, and the result must not go back.
			next.bootAhead = max(next.bootAhead, old.bootAhead)
		}
		if c.last.CompareAndSwap(old, next) {
			return monotonic + next.bootAhead
		}
	}
}
