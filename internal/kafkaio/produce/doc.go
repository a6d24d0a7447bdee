// Package produce is an idempotent, optionally transactional producer in which a failing or slow
// partition does not delay the others. It classifies errors; package forward acts on them.
//
// One goroutine runs the eventLoop (loop.go). Callers, connections and the metadataFetcher send it messages through the inbox.
// Each part of the loop owns its state:
//
//	topicTable          topics and their metadata
//	brokerTable         connections and requests in flight
//	partitionScheduler  the partitions that wait to send
//	sequencer           the producer id and epoch
//	acknowledger        pending records and their outcomes
//	loopTxn             the partitions of the current transaction
//
// A record passes through:
//
//	inbox.go     queued for the loop
//	topics.go    assigned to a partition's open batch, once metadata is known
//	schedule.go  held for backoff or the partition's last response, then listed as ready at its leader
//	linger.go    held while the leader's connection is busy, for at most Options.Linger
//	brokers.go   sequenced (window.go) and put into a request
//	socket.go    encoded (encode.go) and written by the connection's goroutine
//	response.go  acknowledged, resent, split or failed, as classify.go decides
//
// # Failures
//
// A batch that is certainly unwritten fails after the retry timeout (Options.Patience). Later records for its partition then
// fail at once until Resolve is called, so that they cannot overtake the failed ones. A SyncProducer instead produces a
// failed record again until its caller's deadline, and then withdraws it (withdraw.go).
//
// A batch is "in doubt", or "ambiguous", if the broker may have written it without confirming that. Such a batch is resent
// with the same sequence number until the outcome is known. A SyncProducer stops that, and reports the batch as uncertain, only
// if it is a record that closes every connection (oversize.go), if the broker rejects it, or if its topic has returned with another
// number of partitions. The partition then goes on under a higher epoch: in the first case, only once no call waits for another
// batch in doubt. A BatchWriter does the same if the broker rejects the batch.
//
// A rejected batch is split to find the bad record. A single record that is too large is retried with gzip, then zstd.
//
// # Ordering
//
// A partition's window is its list of sent batches that have no final outcome yet. It holds up to five, and brokers accept
// them only in sequence order.
//
//   - When a batch fails, the later ones are resent with the same sequence numbers. Their out-of-order errors are
//     expected. Only an out-of-order error for the oldest batch suggests that the broker lost its state (see probeNext).
//   - A batch is split, failed or renumbered only after all requests for its partition are answered (applyDeferred).
//   - A written batch stays in the window until every earlier batch has an outcome. That keeps acknowledgements in order.
//     It also prevents a sixth batch, which would push an unconfirmed one out of the broker's deduplication cache.
//   - A broker that does not know the producer accepts any first sequence number, so a second batch could overtake a
//     failed first. The partition therefore sends one batch at a time until a write succeeds. This applies after a
//     failure or an idle period, and whenever the producer id, epoch, leader or topic id changes.
//
// # Slow partitions
//
// A broker handles a connection's requests in order, and responds when all their partitions are replicated. One slow partition
// therefore blocks the connection. When a response is overdue, the connection gets no more requests, and its batches are
// resent on other connections; the broker deduplicates them. The slow topics are "isolated": they use separate connections
// until they have been fast for a while (isolation.go).
//
// # Quotas
//
// A broker that throttles responds at once, and then reads nothing from the connection for the throttle
// time. The loop sends that broker nothing meanwhile, and no deadline counts the time (socket.go).
//
// # Transactions
//
// A Transactor writes through the same loop (docs/internals/delivery.md#shared-transactions). Its goroutine adds
// each partition to the transaction before that partition's first batch, sends the offsets last, and commits. One producer
// completes only 120 to 180 transactions a second, so concurrent Transact calls share a transaction. If one call's record or
// offset is rejected, that call fails, and the other calls are retried in a new transaction.
//
// Any failure before the commit request aborts the transaction, even if the broker has only lost the producer's sequence
// numbers. The next transaction uses a new producer epoch, so that brokers reject delayed requests of the aborted one. Once a
// commit has been requested, it is retried until it has a result, and never becomes an abort. If any request of a committed
// transaction had to be resent, the epoch is renewed too.
//
// A txnDriver makes these requests for one transactional id. A Pool has several drivers,
// for the scheduler's exactly-once delivery (docs/internals/delivery.md#exactly-once).
// pool.go chooses and recovers ids, pool_txn.go runs a transaction, and pool_writable.go keeps
// failing partitions out of it.
package produce
