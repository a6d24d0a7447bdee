//go:build !linux

package boottime

import "time"

var processStart = time.Now()

// Now returns the time since the process started. Unlike on Linux, where the service is meant to run,
// the clock may stand still while the machine is suspended.
func Now() time.Duration { return time.Since(processStart) }
