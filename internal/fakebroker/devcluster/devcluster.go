// Package devcluster describes the embedded broker to the commands that connect to it. It has no state.
package devcluster

const (
	// ID is the embedded broker's cluster id.
	ID = "delay-scheduler-dev"
	// Partitions is the default partition count of a topic that is created without one.
	Partitions = 4
)
