package kafkaio

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
)

// Class is the category of a produce error. The Kafka adapter maps client errors to classes, and the
// forwarder decides how to handle each.
type Class uint8

// The error classes.
const (
	// Transient errors clear by themselves: no leader, too few replicas, no connection.
	Transient Class = iota + 1
	// UnknownTopic says that the target does not exist (yet).
	UnknownTopic
	// NotAuthorized says that we may not write to the target (yet).
	NotAuthorized
	// TooLarge says that the record exceeds the target's size limit.
	TooLarge
	// Rejected says that the target permanently rejects this particular record.
	Rejected
	// Fatal says that the producer has failed and must be replaced.
	Fatal
	// Aborted says that the record's transaction was aborted, through no fault of the record or its target.
	Aborted
)

// Error is a produce or metadata error with its class.
type Error struct {
	Class Class
	Err   error
	// Part is the failing partition. It is zero if the error concerns the whole target or only the record.
	Part delay.Part
}

// Error implements error.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the Kafka client's error.
func (e *Error) Unwrap() error { return e.Err }

// RecordError says which record of a transaction was rejected, and why.
type RecordError struct {
	Index int
	Err   *Error
	// Others are further rejected records of the same call.
	Others []*RecordError
}

// Error implements error.
func (e *RecordError) Error() string { return fmt.Sprintf("record %d: %v", e.Index, e.Err) }

// Unwrap returns the record's error.
func (e *RecordError) Unwrap() error { return e.Err }

// Ack is the result of producing one record. A nil Err means that all in-sync replicas have the record.
// Otherwise the record was certainly not written, unless Uncertain is set.
type Ack struct {
	Tag       any
	Err       *Error
	Uncertain bool
	// Released means that the producer no longer reads the record, so that its memory may be reused. A record that was resent can be
	// acknowledged while another connection still encodes it.
	Released bool
}

// Sink receives acknowledgements. It is called from the producer's goroutines, must not block, and must
// not keep the slice.
type Sink func([]Ack)

// Producer writes records to Kafka. It must be safe for concurrent use.
type Producer interface {
	// Resolve asks whether the topic exists and may be written to. It blocks until the cluster has answered or ctx ends.
	Resolve(ctx context.Context, topic string) *Error
	// ResolvePart is like Resolve, for one partition of a topic.
	ResolvePart(ctx context.Context, topic string, partition int32) *Error
	// Produce queues records for one topic and never blocks: the caller bounds the bytes in flight.
	// Every Tag reaches the Sink exactly once, in order within each partition. After a transient error,
	// all later records for that partition fail too, until the next Resolve or ResolvePart. Otherwise a
	// later record would overtake the failed one.
	Produce(topic string, records []delay.Outgoing)
	// Throttled reports whether a broker quota is the only reason why a topic's records are delayed.
	Throttled(topic string) bool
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
