package scheduler

import (
	"context"
	"errors"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Transactor is a Session that can store records and a commit atomically. Under exactly-once, even commits without records use it.
// Otherwise a plain commit that arrived late could overwrite the commit of a later transaction.
type Transactor interface {
	// Transact writes the commit and the records, if any, in one transaction. It never blocks. The forwarder learns each record's
	// outcome before c.Done is called. Any error but ErrInDoubt means that nothing was or will be stored. A transaction that is still
	// open at Handler.Quiesce either fails, or commits in time for the next Handler.Assign to receive its offset.
	Transact(c Commit, records []delay.Outgoing)
}

// Errors of a transaction, in addition to those of a plain commit.
var (
	// ErrAborted means that a target rejected one of the transaction's records. The others may be sent again at once.
	ErrAborted = errors.New("the transaction was aborted because a record failed")
	// ErrInDoubt means that the transaction's outcome is unknown. Handler.Assign is then called again, with the offsets
	// that the group has once the transaction has ended.
	ErrInDoubt = errors.New("the transaction may or may not be committed")
)

// Batcher is a Port that collects records for a transaction instead of producing them. They count as in flight.
type Batcher interface {
	// Batched counts the records that wait for a transaction. full means that the batch has no capacity for further due
	// records, so the transaction should begin now. Port.Ready is signalled when n or full changes.
	Batched() (n int, full bool)
	// Batch appends to dst the entries that wait for a transaction. An entry whose target has failed is left out, and goes back
	// to the partition unsent.
	Batch(dst []bucket.Entry) []bucket.Entry
	// Seal closes the batch and returns the transaction's records in sending order. They are the entries from the latest call of
	// Batch, up to and including the given (due time, offset) key. The later entries go back to the partition unsent.
	Seal(last bucket.Key) []delay.Outgoing
	// Unbatch gives all batched records back to the partition unsent, so that they do not overtake those of a failed transaction.
	Unbatch()
}

// Appender appends copies of pending records to their source partition, so that retention does not delete them.
type Appender interface {
	// Append writes records to a partition in order, and waits for all in-sync replicas or the end of ctx. It is called
	// concurrently. end is the offset after the last record that is known to be written, or 0. A record that is
	// rejected individually, for example as too large, does not stop the others; err then wraps ErrCopyRefused. Errors
	// name the fix.
	Append(ctx context.Context, topic string, partition int32, records []delay.Outgoing) (end int64, err error)
}

// ErrCopyRefused is wrapped by an Appender's error if the broker rejected individual records, not the whole request.
var ErrCopyRefused = errors.New("the source topic refuses a copy")
