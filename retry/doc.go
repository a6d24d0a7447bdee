// Package retry has both sides of a retry: the scheduler's backoff Policy and circuit breaker
// (Guard), and the Consumer for services written in Go. It imports no Kafka client;
// kafka.NewRetryConsumer supplies the interfaces in contract.go.
//
// A Policy is a pure function of the record, so every process computes the same due time.
//
// A Consumer calls a Handler for each record and writes failures to the retry topic or the DLQ.
// An offset completes when the handler succeeds or all in-sync replicas have that new record.
//
//   - One goroutine owns each partition's state. Workers only call the handler. Whoever first
//     changes job.at, the worker or a timeout, decides the call's result. A handler that never
//     returns is abandoned and counted.
//   - Records that must be handled in order share a queue, for a partition or a key (line.go).
//   - Commits have the scheduler's completed set and leader epoch, so a waiting record causes no
//     repeats after a crash (progress.go, position.go).
//   - A failing retry topic gets one record at a time. A bounded number of others wait (outbox.go).
//   - A partition has one commit in flight, plain or transactional. Two could be stored in either
//     order (transact.go).
//   - Rebalances and the lease work as in the scheduler. A result for a revoked partition is
//     discarded: the new owner handles the record, and two retries could charge twice (release.go).
package retry
