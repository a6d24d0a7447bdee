// Package store keeps incidents in SQLite or PostgreSQL. It never reads a topic. Package deadletter
// defines filters and error groups.
//
// Both databases have one writer at a time, so counts are updated in the transaction that changes
// the incidents. Readers do not wait. A Store is safe for concurrent use, also by several processes.
//
// The main tables are:
//
//	log       a partition and its read position
//	incident  a dead letter
//	cause     an error group
//	branch    the incidents of an error group that have the same origin and replay target
//	tally     incident counts by branch, hour and state; queries count from here where they can
//	replay    the replay journal, with share (per partition) and item (per record)
//	run       offsets that a replay wrote, to link second failures (trace.go)
//	decision  the history of changes and silences, with decision_cause (per group)
//
// Each error is stored with the mask that was applied to it (mask.go).
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package store
