package scheduler

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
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
	// Reached is the furthest offset read so far, with its leader epoch. It is never below the position given to Resumer.Resume.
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

// Log reads partitions.
type Log interface {
	Open(topic string, partition int32, from int64) Stream
}

// Resumer is a Log that also detects truncation that happened while no stream was open.
type Resumer interface {
	// Resume is like Log.Open, but first checks whether the log was truncated below reached, the position where an earlier reader
	// stopped. If so, the first batch has Truncated set, and reading continues at the truncation point, even if that is above
	// the offset from.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) Stream
}

// Watermarker is a Log that can ask for a partition's high watermark. If the Log is no Watermarker, records with a delay-name are
// never sent, because the scheduler cannot tell whether it has read all their cancels.
type Watermarker interface {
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
	// start. A failure arrives as a batch with Err, and reading resumes by itself.
	Recall(topic string, partition int32, id offset.TopicID, ranges []Range) Stream
}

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
	// OtherGroup names another scheduler group that has read the partition while our group has no commit for it. That group may have
	// delivered the overdue records, so they wait for an operator's decision.
	OtherGroup string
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

// Port is one partition's connection to the forwarder. Only that partition's goroutine uses it.
type Port interface {
	// Send offers entries for one target in order and returns how many were accepted. Ready is signalled when there is
	// capacity for more.
	Send(target string, entries []bucket.Entry) int
	// Apart returns the isolated (failing) partitions of an otherwise healthy target. The caller must pass the records for those
	// partitions to SendPart, not to Send.
	Apart(target string) []delay.Part
	// SendPart is like Send, for one isolated partition of a target.
	SendPart(target string, part delay.Part, entries []bucket.Entry) int
	// SendDeadLetters is like Send, for entries that go to the dead-letter topic.
	SendDeadLetters(entries []bucket.Entry) int
	// Expect prefetches the metadata of a target whose records are due soon. It may be repeated.
	Expect(target string)
	// Drain calls its argument for each entry whose send has had an outcome since the last Drain.
	Drain(func(e bucket.Entry, o delay.Outcome))
	// Ready is signalled when Drain has outcomes or Send can accept more. The channel has capacity 1.
	Ready() <-chan struct{}
	// InFlight counts the entries that the port has accepted and Drain has not yet reported.
	InFlight() int
	// Held counts the entries in flight that wait for an unavailable dead-letter topic. The caller must not let them block other
	// records.
	Held() int
	// SetLease sets the boot time after which nothing is produced.
	SetLease(until time.Duration)
	// Withdraw takes back the entries not yet given to a Kafka producer; Drain reports them. Send accepts nothing until Resume.
	Withdraw()
	Resume()
	// Abandon stops waiting for the entries in flight, and reports them all as in doubt (possibly delivered).
	Abandon()
	Close()
}

// InFlightLister is a Port that can list the offsets of its records in flight.
type InFlightLister interface {
	EachInFlight(func(offset int64))
}

// Outlet opens a Port to the forwarder for each source partition.
type Outlet interface {
	Open(topic string, partition int32, rules *delay.Rules) Port
}

// Policy says when a failed record is retried. Next returns the backoff, or a non-empty refusal that says why the record
// gets no further retry.
type Policy interface {
	Next(attempt int32, identity uint64, base, firstFailure int64) (interval time.Duration, refusal string)
}

// Guard is a circuit breaker for each target of a retry source. It opens when most retries fail
// again. All partitions of the source share it concurrently. Times are on the boot clock.
type Guard interface {
	// Take returns how many of n records may be sent now, and counts them as sent. The second result, out, is true while the
	// breaker is open. Only probes may then be sent, and they do not count against the retry limit.
	Take(target string, n int, now time.Duration) (may int, out bool)
	// GiveBack refunds n records that Take allowed but that were not sent.
	GiveBack(target string, n int)
	// Failed tells the breaker that a retry has failed again, and how long ago. trial is true if the retry was a probe, that is, some
	// process sent it while the breaker was open.
	Failed(target string, trial bool, ago, now time.Duration)
}

// Limit is a target's current pause or rate limit. The zero value means no limit.
type Limit struct {
	Paused bool
	Rate   float64 // records a second that this process may send; 0: any number
}

// Limiter pauses targets and caps their rates. All partitions share it concurrently, and no method
// may block. Dead letters do not pass through it.
type Limiter interface {
	// Take returns how many of n due records may be sent now, and counts those as sent. The caller offers the remaining records
	// again: at least every second under a pause, and otherwise every 50 ms. now is on the boot clock.
	Take(target string, n int, now time.Duration) (may int, limit Limit)
	// GiveBack refunds n records that Take allowed but that were not sent.
	GiveBack(target string, n int)
}

// Pauser is an optional interface of a Limiter. It lets a partition drop a paused target's payloads before they are due.
type Pauser interface {
	// Paused reports whether the target is paused, without using up any of its rate.
	Paused(target string) bool
}

// Witness reads the brokers' clock, to confirm or refute a clock jump. It is never called on a partition's goroutine.
type Witness interface {
	// Stamped returns the timestamp of the latest commit at the group's coordinator.
	Stamped(ctx context.Context) (time.Time, error)
}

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
