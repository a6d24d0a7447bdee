package app

import (
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

// The optional interface of components that only this package connects.
var _ deadletter.Browser = (*dlqservice.Backend)(nil)
