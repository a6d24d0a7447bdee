package testclock

import "delay-scheduler/scheduler"

// The wrapper must not hide the optional methods of a forward.Port from the scheduler.
var (
	_ scheduler.Batcher                = (*port)(nil)
	_ scheduler.InFlightLister         = (*port)(nil)
	_ interface{ StopWaiting(string) } = (*port)(nil)
)
