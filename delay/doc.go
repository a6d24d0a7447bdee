// Package delay defines the header protocol. It parses the headers that request a delay or a retry
// (Parser), packs a pending record into memory (Message), builds the records for target, retry and
// dead-letter topics (Message, Failure, Replay), and reads dead letters (Letter, Envelope). Delayed builds
// the records that request or cancel a delay.
//
// Applications can rely on these names, with the types, fields and constants that they lead to:
//
//   - [Record], [Header], [Outgoing], [Find], [HeaderCarrier], [DeliveryID] and [DeadlineOf].
//   - [Delayed], [Failure], [ReadLetter], [Letter], [Position] and [ReasonNonRetryable].
//   - [Layout], [DefaultLayout], [RetryTopic] and [RedeliveryTopic].
//   - The names of the headers, such as [HeaderTargetTopic].
//
// The other names are exported for the scheduler's own packages, and may change in any release.
//
// Other frameworks' failure headers are in internal/dialect, stack trace parsing is in
// internal/stacktrace, and the key hashes are in internal/partitioner.
//
// The package has no clock and no Kafka client. A Parser caches target names and belongs to one
// goroutine. Rules are immutable and may be shared. A Message may be shared too, but Message.Excuse
// modifies it and must be called before it is shared.
package delay
