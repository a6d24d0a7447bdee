// Package retry has both sides of a retry: the scheduler's backoff Policy and circuit Breaker, and the
// Consumer for services written in Go. It imports no Kafka client; kafka.NewRetryConsumer supplies the
// interfaces in contract.go.
//
// A Policy is a pure function of the record, so every process computes the same due time.
//
// A Consumer calls a Handler for each record and writes failures to the retry topic or the DLQ. An
// offset completes when the handler succeeds or all in-sync replicas have that new record.
//
// One goroutine owns each partition. partition.turn shows its loop, which connects these parts:
//
//   - reader fetches batches, and detects truncation and stalls.
//   - keyQueues orders the records of a partition or a key.
//   - workerPool calls the handler. A handler that never returns is abandoned and counted.
//   - retrier decides whether a failure is retried in place, sent to a retry topic or dead-lettered.
//   - outbox holds failed records until their topic has them. A failing topic gets one at a time.
//   - progress tracks the completed set, so a waiting record causes no repeats after a crash.
//   - committer keeps one commit in flight, plain or transactional, and renews the lease.
//   - drains tracks the rebalances and shutdowns that wait for the partition.
//
// A partition starts handlers only for a limited time after a successful commit (the lease), and handles
// rebalances as the scheduler does. A handler's result for a revoked partition is discarded, because the
// new owner handles the record again. If both owners wrote a retry, a payment could be charged twice.
package retry
