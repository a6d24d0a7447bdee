package app

import (
	"delay-scheduler/forward"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

// The optional interfaces of components that only this package connects.
var (
	_ scheduler.Batcher        = (*forward.Port)(nil)
	_ scheduler.InFlightLister = (*forward.Port)(nil)
	_ deadletter.Browser       = (*dlqservice.Backend)(nil)
)
