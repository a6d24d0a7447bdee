// Package app wires the components into a process, runs and stops them, and serves health,
// status and metrics. App starts every long-lived goroutine and waits for it.
//
// The package is also the Go API behind the commands: Send, Offsets, Explain, PlanTopics and
// others. These functions share no state with an App.
package app
