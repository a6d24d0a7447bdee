//go:build unix

package maxprocs

import (
	"syscall"
	"time"
)

// cpuTime returns the user and system time of the process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // After an error the process counts as idle, and keeps all processors.
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
