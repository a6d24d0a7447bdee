package kafkaio

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Batch is the result of one fetch of a partition.
type Batch struct {
	// Records have ascending offsets and alias the fetch buffer. May be empty.
	Records []delay.Record
	// Release lets the fetch buffer be reused. Call it at most once, from any goroutine; without a call
	// the buffer is garbage collected. It may be nil.
	Release func()
	// Next is the offset at which reading continues. Any lower offset that was in no batch is a transaction marker, or
	// was compacted or deleted.
	Next int64
	// From is the offset at which the fetch began. An offset in [From, Next) that no batch contained is not in the log. Only batches
	// of refetched payloads (see Recaller) have From set.
	From int64
	// Passed is the number of records fetched, including unrequested ones that Records omits. Only a Recaller sets it.
	Passed int
	// LogStart and LogEnd are the log's bounds; LogEnd is the last stable offset.
	LogStart, LogEnd int64
	// Lost counts offsets that were skipped because they are below the log's start.
	Lost int64
	// Truncated says that the log was truncated below the read position, even if it has grown again since. Reading continues at the
	// truncation point.
	Truncated bool
	// Reached is the furthest offset read so far, with its leader epoch. It is never below the position given to Log.Resume.
	// After a truncation, its epoch is known only if the records below Batch.Next are certainly unchanged.
	Reached offset.Position
	// Hanging is a transaction that has been open for too long, or nil. It begins at LogEnd, and no later record can be
	// read.
	Hanging *Transaction
	// HangingSince is the timestamp of the hanging transaction's first records, in epoch ms; 0 if unknown.
	HangingSince int64
	// Err says why the partition cannot be read at the moment. The stream retries by itself.
	Err error
}

// ErrBatchTooLarge is wrapped by Batch.Err when a record batch exceeds the decompression limit.
// Reading stays at that batch, so nothing is skipped.
var ErrBatchTooLarge = errors.New("decompressed size exceeds the limit")

// GiveBack releases the fetch buffer. Further calls do nothing.
func (b *Batch) GiveBack() {
	if b.Release != nil {
		b.Release()
		b.Release = nil
	}
}

// Transaction describes a producer's open transaction.
type Transaction struct {
	Offset     int64 // the offset of the transaction's first record in the partition
	ProducerID int64 // -1: not known
	Open       time.Duration
}

// Stream delivers the fetched batches of one partition. Batches has capacity 1; while it is full the partition is not
// fetched. Close is idempotent and does not block.
type Stream interface {
	Batches() <-chan Batch
	Close()
}

// BulkStream is a Stream that can fetch with the response size and the memory of refetches, which saves round trips.
type BulkStream interface {
	Stream
	// SetBulk applies from the next fetch on. Any goroutine may call it.
	SetBulk(on bool)
}

// Log reads partitions.
type Log interface {
	// Resume opens a stream at the offset from. It first checks whether the log was truncated below reached, the position where an
	// earlier reader stopped. If so, the first batch has Truncated set, and reading continues at the truncation point, even if that
	// is above from.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) Stream
	// ResumeSparse is like Resume, but may leave out the offsets below reached that skipTo passes over. skipTo may be nil.
	ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position, skipTo func(int64) int64) Stream
	// HighWatermark returns the offset after the last replicated record, whether or not its
	// transaction has ended. The request is sent to the leader after the call began.
	HighWatermark(ctx context.Context, topic string, partition int32, id offset.TopicID) (int64, error)
}

// Range is the offsets in [From, Below).
type Range struct {
	From, Below int64
	// Exact forces a fetch that starts exactly at From. Only such a fetch can prove that the record at From no longer exists.
	Exact bool
	// Only, if not nil, lists the wanted offsets within the range, ascending. Batches may have other records too.
	Only []int64
	// Deadline, if set on all ranges, is when the first record is needed. The Recaller then fetches as few bytes as that allows,
	// and may skip any offset that Only does not list.
	Deadline time.Time
}

// Recaller refetches payloads that were dropped from memory. It has its own connections, so it delays no other read or send.
type Recaller interface {
	// Recall reads ascending, disjoint ranges of a partition of the topic with the given id, then closes the stream's
	// channel. Batches have From set and no record outside the ranges. A batch with Lost skips offsets below the log's
	// start. A failure arrives as a batch with Err, and reading resumes by itself. Batches need a Release only if the ranges
	// have a Deadline.
	Recall(topic string, partition int32, id offset.TopicID, ranges []Range) Stream
}
