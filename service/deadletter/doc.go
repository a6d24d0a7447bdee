// Package deadletter ingests, groups, queries and replays dead letters. It imports no Kafka client
// and no database driver; both come in through interfaces.
//
// The commands use only the [Operations] interface. An [Incident] is a dead letter's metadata without
// the payload. Incidents with the same topic, reason, error class and [Fingerprint] form an error
// [Group].
//
//	ingest*.go           topics to store (Reader), and whether that keeps up (IngestChecker)
//	operations_*.go      queries on a store (NewOperations), and its filters by content
//	browse.go            paged queries for the console (Browser)
//	scan*.go             queries and replays on the topics alone (Scanner, NewScanOperations)
//	replay*.go           dead letters to their targets (Replayer)
//	edit.go              changes to a record before its replay (Edit)
//	mask.go, show.go     incidents and error groups as operators see them (package recordview)
//	store.go             interfaces that package store implements
//	cluster.go           interfaces to Kafka
//	internal/            fingerprint, refetch, precheck, edit; none imports this package
//
// Package api serves Operations over HTTP, and package alert reports error groups.
//
// # Ingest
//
// One goroutine per partition turns records into incidents and puts them in a bounded buffer. One
// writer empties the buffer into the store. [IngestStore.Add] stores incidents and read position in one
// transaction, and rejects a page that does not start at the stored position. A crash or a second
// reader therefore cannot lose or repeat an incident.
//
// While the buffer is full, only the few partitions that have a turn keep their fetches (ingest_turn.go).
//
// Processes that share a PostgreSQL store divide the partitions through a consumer group. Any other
// process reads all partitions.
//
// # Replay
//
// A replay writes its selection to a [Journal] when it begins, so later dead letters are not
// part of it. Each batch of a partition then takes these steps, in this order:
//
//  1. The loader records the items that will not be sent ([Journal.Skip]).
//  2. The sender adds an intent to the [Checkpoint]: the end offsets of the target partitions that get records.
//  3. It writes the records with an idempotent producer, and commits the next Checkpoint, which has no intent.
//  4. The recorder records the items as sent ([Journal.Sent]). It may lag.
//
// So an item that is still pending below a committed Checkpoint was sent, and one within an intent may have been. After a
// crash, the next process takes the topic over ([Producer.Own]). It completes step 4 from the checkpoints, searches the
// targets for the records of an intent ([Producer.Find], [Journal.Written]) and ends the intent, before it sends anything or
// ends the replay. If Kafka may have deleted a checkpoint or those records, it stops the replay with a [RepeatError] instead.
//
// Transactions would leave aborted records and markers, which many consumers read. They remain for targets that cannot be
// searched and under exactly-once, where the records and the Checkpoint of step 3 share one.
//
// A lease in Kafka stops a process that was only suspended: it makes no request more than 5 s after it last saw itself as the
// owner, and the search waits for that (dlqservice/replay_lease.go).
//
// A restore or a failover of the store can undo step 4 of a replay that has ended. Other replays of that
// partition are then refused while those incidents are open ([Request.Checkpoints]).
//
// A batch covers a range of dead-letter offsets, so only within it can the sender merge identical
// dead letters and restore a key's original order (replay_order.go). A [Plan] applies the same rules to the
// batches that it predicts, and warns of the rest.
//
// The store refuses to resolve or discard an incident that a running replay has yet to send. If the
// replay is stopped, it skips that incident instead. Only the process that owns a replay may stop it
// ([Journal.End]).
//
// A replay's goroutines last as long as the call. Other processes see its progress in the journal.
// A record that fails again is linked to its replay by the replayed-from header, or by the position
// that the replay wrote ([Journal.Wrote]).
package deadletter
