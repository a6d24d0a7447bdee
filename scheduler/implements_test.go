package scheduler_test

import (
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/scheduler"
	"delay-scheduler/scheduler/internal/admission"
)

// The optional interfaces that package app cannot name.
var (
	_ scheduler.SparseResumer = (*fetch.Fetcher)(nil)
	_ scheduler.WaitingPort   = (*forward.Port)(nil)
	_ scheduler.ParkingPort   = (*forward.Port)(nil)
	_ admission.Pacer         = (*scheduler.PacedLane)(nil)
)
