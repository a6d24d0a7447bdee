package kafkaio

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// Commit is one partition's progress. Done is called exactly once, from any
// goroutine, and must not block.
type Commit struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
	Done      func(error)
	// Epoch is the latest leader epoch of all records that Offset and Metadata describe.
	Epoch offset.Epoch
	// TopicID, if set, makes the commit end with ErrGone if the topic was recreated.
	TopicID offset.TopicID
}

// Session is one membership generation of the group.
type Session interface {
	// Commit never blocks; requests under one session are sent in order.
	Commit(commits []Commit)
	// ID names the generation in logs.
	ID() string
}

// Claim is an assigned partition with the group's committed offset and metadata.
type Claim struct {
	Topic     string
	Partition int32
	TopicID   offset.TopicID
	Committed int64 // -1: no commit
	Metadata  string
	// KeptFor is how long the brokers keep committed offsets (offsets.retention.minutes). It is set only if there is no commit.
	KeptFor time.Duration
	// Epoch is the leader epoch of the commit.
	Epoch offset.Epoch
	// Traces are the signs of earlier deliveries beside the commit. It may be nil.
	Traces *evidence.Traces
}

// Errors of a commit that was not stored.
var (
	// ErrFenced: the generation is over (codes 22, 25, 82). Nothing may be sent or
	// committed under it any more.
	ErrFenced = errors.New("the group has moved on to another generation")
	// ErrGone: the topic was deleted (code 3).
	ErrGone = errors.New("the topic does not exist any more")
	// ErrMetadataTooLarge: the commit's metadata exceeds the broker's limit (code 12).
	ErrMetadataTooLarge = errors.New("the commit metadata exceeds the broker's offset.metadata.max.bytes")
	// ErrUnavailable: the retries are used up and the commit is known not to be stored.
	ErrUnavailable = errors.New("the group coordinator did not accept the commit")
)

// Handler receives the consumer group's events. Its methods are never called concurrently.
type Handler interface {
	// Quiesce is called first in a new generation. After it returns, nothing is sent or committed under the old generation.
	Quiesce(ctx context.Context)
	// Assign is called after Quiesce, with all assigned partitions. It does not block.
	Assign(s Session, claims []Claim)
	// Release begins a rebalance. It waits for records in flight until ctx ends, then commits, which may
	// take a few seconds more.
	Release(ctx context.Context)
}

// Witness reads the brokers' clock, to confirm or refute a clock jump. It is never called on a partition's goroutine.
type Witness interface {
	// Stamped returns the timestamp of the latest commit at the group's coordinator.
	Stamped(ctx context.Context) (time.Time, error)
}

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

// ErrBatchTooSlow is part of a transaction's error if its records were not written in the time that a transaction may take, as
// under a quota. The partition's next transactions are smaller.
var ErrBatchTooSlow = errors.New("not all records were written within transaction.timeout")
