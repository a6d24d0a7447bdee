package scheduler

import (
	"context"
	"errors"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Transactor is a Session that can store records and a commit atomically. Under exactly-once every
// commit goes through it, so that no delayed plain commit can replace a later transaction's.
type Transactor interface {
	// Transact never blocks. records may be empty. Their tags are reported to the forwarder before
	// c.Done is called. Any error but ErrInDoubt means that nothing was stored, now or later.
	// After Handler.Quiesce, a transaction of the old session either fails or is in the next claims.
	Transact(c Commit, records []delay.Outgoing)
}

// How a transaction ends, besides the ways of a plain commit.
var (
	// ErrAborted means that a target did not take one of its records. The others may be sent again at once.
	ErrAborted = errors.New("the transaction was aborted because a record failed")
	// ErrInDoubt means that the outcome is unknown. A new Handler.Assign follows, with stable offsets.
	ErrInDoubt = errors.New("the transaction may or may not be committed")
)

// Batcher is a Port that keeps the records it takes for a transaction. They count as in flight.
type Batcher interface {
	// Batched counts the records that wait for a transaction. full says that more are waiting for
	// their room, so the transaction should begin now. Ready is signalled when either changes.
	Batched() (n int, full bool)
	// Batch appends their entries to dst. It first returns those whose target has failed meanwhile.
	Batch(dst []bucket.Entry) []bucket.Entry
	// Seal takes the entries of the last Batch whose keys are not after last, and gives their records in
	// the order of sending. The other entries of that Batch are returned.
	Seal(last bucket.Key) []delay.Outgoing
	// Unbatch returns all waiting records, which must not overtake those of a failed transaction.
	Unbatch()
}

// Appender writes copies to source partitions.
type Appender interface {
	// Append writes records to a partition in order, and waits for all in-sync replicas or the end of ctx.
	// It is called concurrently. end is the offset after the last record that is known to be written,
	// or 0. A record that is refused for itself, as for its size, does not stop the others; err then
	// wraps ErrCopyRefused. Errors name the fix.
	Append(ctx context.Context, topic string, partition int32, records []delay.Outgoing) (end int64, err error)
}

// ErrCopyRefused is wrapped by an Appender's error if only single records were refused.
var ErrCopyRefused = errors.New("the source topic refuses a copy")
