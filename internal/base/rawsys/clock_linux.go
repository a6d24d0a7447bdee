package rawsys

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// BootTime returns CLOCK_BOOTTIME, and whether the kernel has that clock.
func BootTime() (time.Duration, bool) {
	var ts unix.Timespec
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano()), errno == 0
}
