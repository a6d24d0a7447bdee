package retry

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// Special start offsets for Log.Resume.
const (
	fromStart int64 = -1
	// fromEnd starts reading at the end of the log. The offset lies beyond any log, so the first batch has Truncated set.
	fromEnd int64 = 1 << 60
)

// Log reads partitions.
type Log interface {
	// Resume opens a stream at the offset from. It first checks the log against reached, the position to which an earlier stream
	// had read. If the log was truncated below that position, a Truncated batch comes before any record.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) kafkaio.Stream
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
	// is known. Any other error means that nothing was committed. Rejected records are in a
	// *kafkaio.RecordError. Transact does not call c.Done.
	Transact(ctx context.Context, records []delay.Outgoing, s kafkaio.Session, c kafkaio.Commit) error
}

// The errors of an Outlet or a Transactor, beside kafkaio's errors of a commit. Any other error is transient, and means that nothing
// was written.
var (
	// ErrTooLarge means that the record exceeds the topic's size limit.
	ErrTooLarge = errors.New("the topic takes no record of this size")
	// ErrRejected means that the topic permanently rejects this particular record.
	ErrRejected = errors.New("the topic refuses the record")
	// ErrUncertain means that the write may or may not have succeeded.
	ErrUncertain = errors.New("it is not known whether this was done")
	// ErrFatal means that the producer has failed permanently.
	ErrFatal = errors.New("the producer cannot go on")
)

// ProduceError converts the result of a write to one of the errors above. The texts go into dead letters.
func ProduceError(err *kafkaio.Error, uncertain bool) error {
	switch {
	case uncertain && err == nil:
		return ErrUncertain
	case err == nil:
		return nil
	case uncertain:
		return fmt.Errorf("%w: %w", ErrUncertain, err)
	}
	switch err.Class {
	case kafkaio.TooLarge:
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case kafkaio.Rejected:
		return fmt.Errorf("%w: %w", ErrRejected, err)
	case kafkaio.Fatal:
		return fmt.Errorf("%w: %w", ErrFatal, err)
	case kafkaio.Transient, kafkaio.UnknownTopic, kafkaio.NotAuthorized, kafkaio.Aborted:
	}
	return err
}
