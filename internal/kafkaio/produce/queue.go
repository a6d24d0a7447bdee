package produce

import (
	"errors"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

type topicState struct {
	name string
	id   sarama.Uuid
	// count is the number of partitions, 0 until the metadata is known.
	count int
	// parts holds the topic's partitions. Entries are never removed, so that their sequence numbers survive if stale metadata
	// wrongly reports the topic as deleted.
	parts  []*partitionState
	absent absence
	// unassigned are the records that wait for the topic's metadata.
	unassigned      []delay.Outgoing
	unassignedSince time.Time
	unassignedMS    int64 // Unix ms when Produce was called for the latest record in unassigned
	lookupErr       *kafkaio.Error

	sticky *partitionState // where records without a key go
	limit  int             // batch size in bytes, lowered when the topic rejects larger batches

	failFast    failFast
	requestedAt time.Time // time of the last metadata request
	refreshedAt time.Time // time of the last metadata response
	usedAt      time.Time // time of the last record, Resolve call or abandoned batch
}

// absence counts consecutive metadata responses without the topic.
type absence struct {
	since     time.Time
	responses int
	err       *kafkaio.Error
}

// failFast makes a topic or partition reject new records for a while after a failure. That preserves order: otherwise a new
// record could be written before the caller has had the chance to retry the earlier, failed records.
type failFast struct {
	err   *kafkaio.Error
	until time.Time
}

// active reports whether new records are still being rejected because of an earlier failure.
// The rejection ends when Producer.Resolve is called, or else at the deadline r.until.
func (r *failFast) active(now time.Time) bool {
	if r.err != nil && now.After(r.until) {
		r.err = nil
	}
	return r.err != nil
}

// partitionState is the producer's state for one partition. Its batches move from open (filling) to queue (unsent) to window (sent).
type partitionState struct {
	topic *topicState
	index int32
	node  *node // the leader; nil: none
	epoch int32 // leader epoch
	// unwritable, if set, is why the partition cannot take writes although it has a leader, such as too few in-sync replicas.
	// Transactions then treat it like a partition without a leader.
	unwritable error

	window []*batch // sent batches without a final outcome; at most maxWindow
	queue  []*batch // closed batches that wait to be sent
	open   *batch   // the batch that takes new records
	hint   int      // record count of the previous batch, used to preallocate the next

	id            identity        // the producer id and epoch that the partition writes under
	needsFence    bool            // a batch was abandoned, so the next one needs a higher epoch; see sequencer.fence
	next          int32           // sequence number of the next record
	established   bool            // the broker recently accepted a batch with this producer id, so pipelining is safe
	establishedAt time.Time       // time of the last successful write
	deferred      *deferredAction // the oldest sent batch's error, kept until all of the partition's requests are answered
	skipped       int             // how many of the oldest sent batches are not being resent for now; see probeNext
	end           int64           // offset after the last acknowledged batch
	conn          *conn           // connection of the batches in flight
	sentAt        time.Time       // when the latest batch was sent
	coalescing    bool            // the newest batch collects records until an earlier batch's response arrives
	overdue       bool            // the newest batch may be sent although an earlier batch is still unanswered

	// Transactions are numbered. wantedIn is the last transaction that had records for this partition, and addedIn is the last one
	// to which the coordinator added the partition (AddPartitionsToTxn).
	wantedIn, addedIn uint64

	ready   bool // listed in node.ready or node.slowReady
	readyAt time.Time
	dirty   bool // has new records that are not scheduled for sending yet

	failure   failure
	failFast  failFast
	isolation isolation
	gone      bool // the partition no longer exists
}

type failure struct {
	since   time.Time // when the failures began; zero if there are none
	err     error
	class   kafkaio.Class
	count   int // consecutive error responses
	retryAt time.Time
	logged  bool // the "outcome unknown" warning has been logged for this failure
}

type batch struct {
	part      *partitionState
	records   []delay.Outgoing
	bytes     int       // upper bound of the encoded size
	first     time.Time // when the first record came
	floorMS   int64     // Unix ms when Produce was called for the batch's latest record
	stampMS   int64     // Unix ms of the first send; the timestamp of records that have none of their own
	restamped bool      // stampMS was renewed once, after the broker rejected it as too old
	// fallback is 0 if the batch uses the configured codec. While a too-large record is retried with stronger compression, the
	// codec is fallbackCodecs[fallback-1].
	fallback int
	large    largeRecord

	id        identity
	seq       int32
	sequenced bool

	attempts int  // sends of this batch that have no response yet
	tries    int  // all sends of this batch so far
	inFlight bool // the latest send is unanswered, and the batch is not marked for resending
	written  bool // the broker has stored the batch; it is acknowledged once earlier batches are
	// offset is the base offset from the produce response. appendedMS is its timestamp, if the topic uses LogAppendTime.
	offset     int64
	appendedMS int64
	corrupt    int  // number of CORRUPT_MESSAGE responses
	ambiguous  bool // a send failed in a way that leaves open whether the broker wrote the batch
	completed  bool // the outcome has been reported, or the batch was split into smaller ones

	// rejected, if set, means that the batch is never sent. It fails with this error once all earlier batches are complete.
	rejected *kafkaio.Error
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

func newBatch(p *partitionState, now time.Time) *batch {
	b := batchPool.Get().(*batch)
	if cap(b.records) < p.hint {
		b.records = make([]delay.Outgoing, 0, p.hint)
	}
	b.part = p
	b.first = now
	b.bytes = batchOverhead
	return b
}

// recycle returns the batch to the pool, unless a connection may still be reading it.
func (b *batch) recycle() {
	if b.attempts > 0 {
		return
	}
	clear(b.records)
	*b = batch{records: b.records[:0]}
	batchPool.Put(b)
}

func (b *batch) add(r *delay.Outgoing, size int, ms int64) {
	b.records = append(b.records, *r)
	b.bytes += size
	b.floorMS = max(b.floorMS, ms)
}

// restampAfter is the age from which a batch that gets INVALID_TIMESTAMP is retried with a new timestamp, in case the broker found
// the first one too old.
const restampAfter = time.Second

// restamp sets an old batch's timestamp to now if the broker rejected it with INVALID_TIMESTAMP, and reports whether it did.
// It does so once per batch. The changed batch cannot become a duplicate, because brokers deduplicate by sequence number.
func (b *batch) restamp(err error, now time.Time) bool {
	ms := now.UnixMilli()
	if b.restamped || !errors.Is(err, sarama.ErrInvalidTimestamp) || ms-b.stampMS < restampAfter.Milliseconds() {
		return false
	}
	b.stampMS = ms
	b.restamped = true
	return true
}

// unwritten reports whether the batch is certainly not in the log: no send is in flight, and none had an unknown outcome.
func (b *batch) unwritten() bool { return !b.ambiguous && b.attempts == 0 }

func (p *partitionState) full(size int, o *Options) bool {
	b := p.open
	return b != nil && (b.bytes+size > p.topic.limit || len(b.records) >= o.MaxBatchRecords)
}

// closeBatch queues the batch that was collecting records, and lets the sticky partitioner choose another partition.
func (p *partitionState) closeBatch() {
	if p.open == nil {
		return
	}
	p.queue = append(p.queue, p.open)
	p.hint = len(p.open.records)
	p.open = nil
	if p.topic.sticky == p {
		p.topic.sticky = nil
	}
}
