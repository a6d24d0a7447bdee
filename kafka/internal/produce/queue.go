package produce

import (
	"errors"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
)

// topicState is the loop's state for one topic.
type topicState struct {
	name string
	id   sarama.Uuid
	// count is the number of partitions, 0 until the metadata is known.
	count int
	// parts never shrinks: a topic that only seemed deleted must continue its sequences.
	parts  []*partitionState
	absent absence
	// unassigned are records that came before the metadata did.
	unassigned      []delay.Outgoing
	unassignedSince time.Time
	unassignedMS    int64 // when the latest of them was produced, by the wall clock
	lookupErr       *forward.Error

	sticky *partitionState // where records without a key go
	limit  int             // bytes of a batch, lowered when the topic rejected larger ones

	failFast    failFast
	requestedAt time.Time // last metadata request
	refreshedAt time.Time // last metadata response
	usedAt      time.Time // last record or Resolve
}

// absence counts consecutive metadata responses without the topic.
type absence struct {
	since     time.Time
	responses int
	err       *forward.Error
}

// failFast rejects new records after a failure, to keep their order. Otherwise the lane could produce
// r9 while r1 to r8 are being returned to it, and r9 would be written first.
type failFast struct {
	err   *forward.Error
	until time.Time
}

// active also expires the state, for lanes that never call Resolve.
func (r *failFast) active(now time.Time) bool {
	if r.err != nil && now.After(r.until) {
		r.err = nil
	}
	return r.err != nil
}

// partitionState holds a partition's batches in send order: window, queue, open.
type partitionState struct {
	topic *topicState
	index int32
	node  *node // the leader; nil: none
	epoch int32 // the leader's
	// unwritable is why a Pool treats the partition as if it had no leader.
	unwritable error

	window []*batch // sequenced and incomplete; at most maxWindow
	queue  []*batch // to be sent before open
	open   *batch   // takes more records
	hint   int      // record count of the previous batch

	id            identity        // that next belongs to
	next          int32           // sequence of the next record
	established   bool            // the broker has producer state for id
	establishedAt time.Time       // last success
	deferred      *deferredAction // for window[0]
	skipped       int             // leading batches that probeNext has skipped
	end           int64           // offset after the last acknowledged batch
	conn          *conn           // of the batches in flight
	sentAt        time.Time       // when the latest batch left
	coalescing    bool            // listed in eventLoop.coalescing
	overdue       bool            // maxCoalesce has passed

	// The latest transactions for which AddPartitionsToTxn was requested and confirmed.
	wantedIn, addedIn uint64

	ready   bool // waits in a list of its node
	readyAt time.Time
	dirty   bool // listed in eventLoop.dirty

	failure   failure
	failFast  failFast
	isolation isolation
	gone      bool // its log does not exist any more
}

type failure struct {
	since   time.Time // zero if healthy
	err     error
	class   forward.Class
	count   int // consecutive error responses
	retryAt time.Time
	logged  bool // by warnInDoubt
}

// batch is a run of records for one partition.
type batch struct {
	part      *partitionState
	records   []delay.Outgoing
	bytes     int       // upper bound of the encoded size
	headers   int       // of all records
	first     time.Time // when the first record came
	floorMS   int64     // wall clock when the latest record was produced
	stampMS   int64     // time of sending, the same for every attempt; see restamp
	restamped bool      // stampMS is the second one
	// fallback selects a codec of fallbackCodecs, counted from 1; 0: the configured one.
	fallback int

	id        identity
	seq       int32
	sequenced bool

	attempts int  // unanswered
	tries    int  // all attempts so far
	inFlight bool // the latest attempt is outstanding and no resend is due
	written  bool // waits in the window for those before it
	// offset and appendedMS (LogAppendTime only) come from the response.
	offset     int64
	appendedMS int64
	corrupt    int  // CORRUPT_MESSAGE responses
	ambiguous  bool // may be in a log
	completed  bool // reported to the sink

	// rejected batches are never sent. They fail with this error, in order.
	rejected *forward.Error
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

func newBatch(p *partitionState, now time.Time) *batch {
	b := batchPool.Get().(*batch)
	if cap(b.records) < p.hint {
		b.records = make([]delay.Outgoing, 0, p.hint)
	}
	b.part, b.first, b.bytes = p, now, batchOverhead
	return b
}

// recycle pools the batch, unless a connection may still be reading it.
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
	b.headers += len(r.Headers)
	b.floorMS = max(b.floorMS, ms)
}

// restampAfter is the minimum age at which the send time can explain INVALID_TIMESTAMP.
const restampAfter = time.Second

// restamp renews the send time of a delayed batch, once. Brokers deduplicate by sequence, so this is safe.
func (b *batch) restamp(err error, now time.Time) bool {
	ms := now.UnixMilli()
	if b.restamped || !errors.Is(err, sarama.ErrInvalidTimestamp) || ms-b.stampMS < restampAfter.Milliseconds() {
		return false
	}
	b.stampMS, b.restamped = ms, true
	return true
}

// unwritten reports whether the batch is certain not to reach the log.
func (b *batch) unwritten() bool { return !b.ambiguous && b.attempts == 0 }

func (p *partitionState) full(size int, o *Options) bool {
	b := p.open
	return b != nil && (b.bytes+size > p.topic.limit || len(b.records) >= o.MaxBatchRecords)
}

// closeBatch also moves the sticky partitioner on.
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
