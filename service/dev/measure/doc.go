// Package measure is the load test behind `scheduler bench`. It creates topics, writes delayed records to the
// source, and measures when they are appended to their targets. As a baseline it copies the same records without a
// scheduler. It deletes its topics at the end.
//
// Results come from the topics, never from the scheduler's own reports, so any scheduler can be measured. Memory
// use is one bit for each record, plus histograms.
//
// Run waits for the goroutines that it starts. No type is safe for concurrent use.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package measure
