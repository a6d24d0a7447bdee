// Package scheduler runs one loop for each claimed source partition: read, wait, send, commit.
//
// It imports no Kafka client. It reads through a Log, sends through a Port, commits through a
// Session and learns its assignment as a Handler, so all of it runs under testing/synctest.
//
// A partition's state belongs to the goroutine of its loop. Other goroutines send it commands or
// read its published snapshot. The state survives a rebalance if the group still has exactly our
// last commit. The Scheduler and the Clock each have a mutex, never held while waiting for a loop.
//
// Any name in this package may change in any release. docs/reference/libraries.md lists the packages for applications.
package scheduler
