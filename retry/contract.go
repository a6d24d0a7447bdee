package retry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Batch is the result of one fetch from a partition.
type Batch struct {
	// Records have ascending offsets. The receiver owns them and the memory that they refer to.
	Records []delay.Record
	// Next is the offset at which reading continues. An offset below Next that was in no batch holds no record.
	Next int64
	// Lost counts the offsets that Kafka deleted before they were read.
	Lost int64
	// Truncated is set if the broker has truncated the log below the reading position. Next is then the truncation point,
	// and Records is empty. The log may have grown again.
	Truncated bool
	// Reached is the furthest position read so far. If Resumer.Resume opened the stream, positions read before that count too.
	Reached offset.Position
	// Err is the current fetch error. The stream keeps retrying, and sends a batch without Err when it
	// recovers.
	Err error
	// Hanging is a transaction that has been open for too long, or nil.
	Hanging *Transaction
}

// Transaction is a producer's open transaction, which keeps the consumer from reading past Offset until it ends.
type Transaction struct {
	Offset     int64
	ProducerID int64 // -1: unknown
	Open       time.Duration
}

// ErrBatchTooLarge is wrapped by Batch.Err when a record batch exceeds the decompression limit.
var ErrBatchTooLarge = errors.New("record batch too large")

// Stream reads one partition, and fetches only as fast as its batches are received. Close is idempotent
// and does not block.
type Stream interface {
	Batches() <-chan Batch
	Close()
}

// Special start offsets for Log.Open.
const (
	FromStart int64 = -1
	// FromEnd starts reading at the end of the log. The offset lies beyond any log, so the first batch has Truncated set.
	FromEnd int64 = 1 << 60
)

// Log reads partitions.
type Log interface {
	Open(topic string, partition int32, from int64) Stream
}

// Resumer is a Log that also detects truncation that happened while no stream was open.
type Resumer interface {
	// Resume is like Open, but first checks the log against reached, the position to which an earlier stream
	// had read. If the log was truncated below that position, a Truncated batch comes before any record.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) Stream
}

// Claim is an assigned partition with the group's committed offset.
type Claim struct {
	Topic     string
	Partition int32
	TopicID   offset.TopicID
	Committed int64 // -1: no commit
	Metadata  string
	Epoch     offset.Epoch // the commit's leader epoch
}

// Commit is one partition's offset commit. Done is called once, from any goroutine, and must not block.
type Commit struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
	Done      func(error)
	// Epoch is the highest leader epoch among the records that this commit covers.
	Epoch offset.Epoch
}

// Session is one generation of the consumer group. Its Commit method never blocks, and commits are stored in order.
type Session interface {
	Commit([]Commit)
	ID() string
}

// Outlet produces records to retry and dead-letter topics.
type Outlet interface {
	// Send queues a record and never blocks. done is called once, from any goroutine, and must not
	// block. A nil error means that all in-sync replicas have the record. Any error but ErrUncertain
	// means that it was not written.
	Send(rec delay.Outgoing, done func(error))
}

// Transactor writes records and stores an offset in one transaction.
type Transactor interface {
	// Transact returns nil if the transaction committed. It returns ErrUncertain only if ctx ends before the outcome
	// is known. Any other error means that nothing was committed. Transact does not call c.Done.
	Transact(ctx context.Context, records []delay.Outgoing, s Session, c Commit) error
}

// RecordError says which record of a transaction was refused.
type RecordError struct {
	Index int
	Err   error
	// Others lists further rejected records of the same transaction.
	Others []*RecordError
}

// Error implements error.
func (e *RecordError) Error() string { return fmt.Sprintf("record %d: %v", e.Index, e.Err) }

// Unwrap returns the record's error.
func (e *RecordError) Unwrap() error { return e.Err }

// The errors that a commit or a produce can return. An error not listed here is transient, and means that nothing was written.
var (
	// ErrFenced means that the group generation has ended, so nothing more may be committed under it.
	ErrFenced = errors.New("the group has moved on to another generation")
	// ErrGone means that the partition's topic was deleted.
	ErrGone = errors.New("the topic does not exist any more")
	// ErrMetadataTooLarge means that the commit metadata exceeds the broker's limit.
	ErrMetadataTooLarge = errors.New("the commit metadata exceeds the broker's offset.metadata.max.bytes")
	// ErrTooLarge means that the record exceeds the topic's size limit.
	ErrTooLarge = errors.New("the topic takes no record of this size")
	// ErrRejected means that the topic permanently rejects this particular record.
	ErrRejected = errors.New("the topic refuses the record")
	// ErrUncertain means that the write may or may not have succeeded.
	ErrUncertain = errors.New("it is not known whether this was done")
	// ErrFatal means that the producer has failed permanently.
	ErrFatal = errors.New("the producer cannot go on")
)
