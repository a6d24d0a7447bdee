package wait

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// kernelTimer is a timerfd that is registered with the Go runtime's poller. Nothing reads it: each expiry wakes the
// edge-triggered epoll_wait, and the runtime then runs the Go timers that are due.
type kernelTimer struct {
	fd       int
	file     *os.File // owns fd; nil until the first set
	disabled bool     // set after Close, or if the kernel refused to create a timerfd
}

// set replaces the previous expiry. d must be positive.
func (k *kernelTimer) set(d time.Duration) {
	if k.disabled {
		return
	}
	if k.file == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			k.disabled = true
			return
		}
		k.fd = fd
		k.file = os.NewFile(uintptr(fd), "timerfd") // NewFile adds a non-blocking descriptor to the poller.
	}
	// Ignore errors: without the alarm, the Go timer still fires, only less punctually.
	_ = unix.TimerfdSettime(k.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
}

func (k *kernelTimer) close() {
	if k.file != nil {
		_ = k.file.Close() // A timerfd has no data to lose.
	}
	*k = kernelTimer{disabled: true}
}
