package retry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// Batch is what one read of a partition gave.
type Batch struct {
	// Records have ascending offsets. Nobody else uses them, nor what they alias.
	Records []delay.Record
	// Next is the position after the batch. An offset below it that is in no batch does
	// not exist.
	Next int64
	// Lost counts offsets skipped because the log starts later than was asked for.
	Lost int64
	// Truncated says that the log was truncated at Next, below the position. It may have
	// grown again since. Such a batch has no records.
	Truncated bool
	// Reached is the furthest position read, including the one that the stream resumed.
	Reached offset.Position
	// Err is why nothing can be read at the moment; nil again when it can. Reading goes on
	// by itself.
	Err error
	// Hanging is a transaction that has been open for too long, or nil.
	Hanging *Transaction
}

// Transaction is an open transaction. Records after its first offset cannot be read until it ends.
type Transaction struct {
	Offset     int64
	ProducerID int64 // -1: unknown
	Open       time.Duration
}

// ErrBatchTooLarge is wrapped by Batch.Err when a record batch exceeds the decompression limit.
var ErrBatchTooLarge = errors.New("record batch too large")

// Stream is one partition's reading: while nobody takes a batch, no more is fetched. Close
// is idempotent and waits for nothing.
type Stream interface {
	Batches() <-chan Batch
	Close()
}

// Positions that are none in particular.
const (
	FromStart int64 = -1
	// FromEnd is beyond every log: reading begins at the end, with a batch that is Truncated.
	FromEnd int64 = 1 << 60
)

// Log reads partitions.
type Log interface {
	Open(topic string, partition int32, from int64) Stream
}

// Resumer is a Log that also detects truncation that happened while no stream was open.
type Resumer interface {
	// Resume is Open for the topic with that id, of which an earlier reader reached a position.
	// If the log was truncated below it, a Truncated batch comes before any record.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) Stream
}

// Claim is a partition that the group gave us, with what the group knows of it.
type Claim struct {
	Topic     string
	Partition int32
	TopicID   offset.TopicID
	Committed int64 // -1: no commit
	Metadata  string
	Epoch     offset.Epoch // the commit's leader epoch
}

// Commit is one partition's progress. Done is called once, from any goroutine, and must
// not block.
type Commit struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
	Done      func(error)
	// Epoch is the latest leader epoch of all records that Offset and Metadata describe.
	Epoch offset.Epoch
}

// Session is one generation of the group. Commit never blocks; the commits of a session
// are stored in order.
type Session interface {
	Commit([]Commit)
	ID() string
}

// Outlet writes records.
type Outlet interface {
	// Send queues a record and never blocks. done is called once, from any goroutine, and
	// must not block: with nil when all in-sync replicas have the record; otherwise it is
	// in no log, unless the error is ErrUncertain.
	Send(rec delay.Outgoing, done func(error))
}

// Transactor writes records and stores an offset in one transaction.
type Transactor interface {
	// Transact returns nil when all of it is done. After any other error nothing is, unless
	// that is ErrUncertain, which comes only when ctx ends. Done is not called.
	Transact(ctx context.Context, records []delay.Outgoing, s Session, c Commit) error
}

// RecordError says which record of a transaction was refused.
type RecordError struct {
	Index int
	Err   error
	// Others are further ones that were.
	Others []*RecordError
}

// Error implements error.
func (e *RecordError) Error() string { return fmt.Sprintf("record %d: %v", e.Index, e.Err) }

// Unwrap gives the refusal.
func (e *RecordError) Unwrap() error { return e.Err }

// How a commit or a record is refused. What is none of these passes by itself, and nothing
// was stored or written.
var (
	// ErrFenced: the generation is over; nothing may be committed under it any more.
	ErrFenced = errors.New("the group has moved on to another generation")
	// ErrGone: the topic of the partition was deleted.
	ErrGone = errors.New("the topic does not exist any more")
	// ErrMetadataTooLarge: the broker takes less commit metadata.
	ErrMetadataTooLarge = errors.New("the commit metadata exceeds the broker's offset.metadata.max.bytes")
	// ErrTooLarge: the topic takes no record of this size.
	ErrTooLarge = errors.New("the topic takes no record of this size")
	// ErrRejected: the topic refuses this very record for good.
	ErrRejected = errors.New("the topic refuses the record")
	// ErrUncertain: nobody knows whether it was done.
	ErrUncertain = errors.New("it is not known whether this was done")
	// ErrFatal: the producer cannot go on.
	ErrFatal = errors.New("the producer cannot go on")
)
