package forward_test

import (
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/exactlyonce"
	"delay-scheduler/internal/kafkaio/produce"
)

// Without it, a broker quota would be reported as a missing produce response.
var (
	_ forward.Throttler = (*produce.Producer)(nil)
	_ forward.Throttler = (*exactlyonce.Producer)(nil)
)
