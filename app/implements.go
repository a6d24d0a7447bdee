package app

import (
	"delay-scheduler/deadletter"
	"delay-scheduler/forward"
	"delay-scheduler/internal/dlq/dlqservice"
	"delay-scheduler/scheduler"
)

// The optional interfaces of components that only this package connects.
var (
	_ scheduler.Batcher        = (*forward.Port)(nil)
	_ scheduler.InFlightLister = (*forward.Port)(nil)
	_ deadletter.Browser       = (*dlqservice.Backend)(nil)
)
