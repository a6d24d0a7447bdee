// Package wall is the process's calendar time: the time that due times, deadlines and record timestamps are compared with.
// It equals time.Now, except in "scheduler dev --test-clock" and in the commands that are pointed at it.
//
// Use package time for durations, such as timeouts, leases and rate limits.
package wall

import (
	"sync/atomic"
	"time"
)

var offset atomic.Pointer[func() time.Duration]

// Now returns the calendar time. It has no monotonic reading, which would hide a step of the test clock from comparisons.
func Now() time.Time { return time.Now().Round(0).Add(Offset()) }

// Since returns how long before Now the time t is.
func Since(t time.Time) time.Duration { return Now().Sub(t) }

// Until returns how long after Now the time t is.
func Until(t time.Time) time.Duration { return t.Sub(Now()) }

// Offset returns how far Now is ahead of the machine's clock.
func Offset() time.Duration {
	if ahead := offset.Load(); ahead != nil {
		return (*ahead)()
	}
	return 0
}

// Follow makes ahead the source of Offset for the whole process, until restore is called. ahead must be safe for concurrent use.
func Follow(ahead func() time.Duration) (restore func()) {
	before := offset.Swap(&ahead)
	return func() { offset.Store(before) }
}
