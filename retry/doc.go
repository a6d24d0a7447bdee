// Package retry has both sides of a retry: the scheduler's backoff Policy and circuit Breaker, and the
// Consumer for services written in Go. It imports no Kafka client; kafka.NewRetryConsumer supplies the
// interfaces in consumer.go.
//
// Applications can rely on these names, with the types, fields and constants that they lead to:
//
//   - [ConsumerOptions], [Policy], [New] and [Stall].
//   - [Handler], [JSON] and [Simulate].
//   - [Permanent], [Temporary], [Undecodable], [After], [Rule] and [When].
//   - [BusinessTopic], [ReadFrom] and [OriginalTimestamp].
//
// The other names, such as Consumer and Breaker, are exported for package kafka and the service, and may change in any release.
//
// A Policy is a pure function of the record, so every process computes the same due time.
//
// A Consumer calls a Handler for each record and writes failures to the retry topic or the DLQ. An
// offset is complete when the handler succeeds, or all in-sync replicas have the retry or dead letter.
//
// One goroutine owns each partition. partition.turn shows its loop, which connects these parts:
//
//   - reader fetches batches, and detects log truncation and blocked fetching.
//   - keyQueues orders the records of a partition or a key.
//   - workerPool calls the handler. A handler that never returns is abandoned and counted.
//   - keyLocks, which the partitions of a business topic share, keeps a key's retry from running beside its next record.
//   - retrier decides whether a failure is retried in place, sent to a retry topic or dead-lettered.
//   - outbox holds failed records until their topic acknowledges them. A failing topic gets one at a time.
//   - progress tracks the completed offsets, so that a crash does not repeat those above a waiting record.
//   - committer keeps one commit in flight, plain or transactional, and renews the lease.
//   - drains tracks the rebalances and shutdowns that wait for the partition.
//   - crashGuard counts crashes in the commits, and finds the record that causes them. Only MaxCrashes adds it.
//
// A partition starts handlers only for a limited time after a successful commit (the lease), which proves
// that this consumer still owns it. A handler's result for a revoked partition is discarded, because the
// new owner handles the record again. If both owners wrote a retry, the record could take effect twice.
package retry
