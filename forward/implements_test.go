package forward_test

import (
	"delay-scheduler/forward"
	"delay-scheduler/kafka"
)

// Without it, a broker quota would be reported as a missing produce response.
var (
	_ forward.Throttler = (*kafka.Producer)(nil)
	_ forward.Throttler = (*kafka.ExactlyOnce)(nil)
)
