// Package app wires the components into a process, runs and stops them, and serves health, status and
// metrics. App starts every long-lived goroutine and waits for it.
//
// The package also exports the Go API behind the commands: Send, Offsets, Explain, PlanTopics and
// others. They forward to service/admin and share no state with an App.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package app
