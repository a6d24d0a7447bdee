package scheduler

// For implements_test.go, which is outside this package because package kafka imports it.
type (
	PacedLane     = pacedLane
	ParkingPort   = parkingPort
	SparseResumer = sparseResumer
	WaitingPort   = waitingPort
)
