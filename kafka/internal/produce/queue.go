package produce

import (
	"errors"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
)

// topicState is what the loop knows of a target.
type topicState struct {
	name string
	id   sarama.Uuid
	// count is the number of partitions, 0 until the metadata is known.
	count int
	// parts are all partitions that ever were. They outlive a topic that goes away,
	// because one that only seemed gone goes on with its sequences.
	parts  []*partitionState
	absent absence
	// unassigned are records that came before the metadata did.
	unassigned      []delay.Outgoing
	unassignedSince time.Time
	unassignedMS    int64 // when the latest of them was produced, by the wall clock
	lookupErr       *forward.Error

	sticky *partitionState // where records without a key go
	limit  int             // bytes of a batch, lowered when the topic refused larger ones

	failFast    failFast
	requestedAt time.Time // last question for the metadata
	refreshedAt time.Time // last answer
	usedAt      time.Time // last record or question from the lane
}

// absence counts the answers that say that a topic does not exist.
type absence struct {
	since     time.Time
	responses int
	err       *forward.Error
}

// failFast makes records that arrive in the wake of a trouble come back at
// once. Without it this could happen: the lane produces r9 while r1 to r8 are on their
// way back to it; the trouble passes, r9 is written, and r1 to r8 only after it.
type failFast struct {
	err   *forward.Error
	until time.Time
}

// active says whether records come back; it lapses by itself for lanes that do not ask.
func (r *failFast) active(now time.Time) bool {
	if r.err != nil && now.After(r.until) {
		r.err = nil
	}
	return r.err != nil
}

// partitionState is one partition's queue: first the window (produce_window.go), then
// what has no number yet.
type partitionState struct {
	topic *topicState
	index int32
	node  *node // the leader; nil: none
	epoch int32 // the leader's

	window []*batch // numbered and not over, in order; at most maxWindow
	queue  []*batch // to be sent before open
	open   *batch   // takes more records
	hint   int      // how many records the last one took

	id            identity        // under which next counts
	next          int32           // sequence of the next record
	established   bool            // the broker knows us under id, see produce_window.go
	establishedAt time.Time       // when it last showed
	deferred      *deferredAction // of the first of window, not yet carried out
	skipped       int             // batches at its head that are passed over, see probeNext
	end           int64           // of what is written, as far as we know
	conn          *conn           // on which what is under way is under way
	sentAt        time.Time       // when the latest batch left
	coalescing    bool            // listed, because open waits for what is under way
	overdue       bool            // that has taken so long that open leaves as it is

	// wantedIn and addedIn are the latest transactions that it shall be in, and is in.
	wantedIn, addedIn uint64

	ready   bool // waits in a list of its node
	readyAt time.Time
	dirty   bool // has records since the last pump

	failure   failure
	failFast  failFast
	isolation isolation // slow: travels alone
	gone      bool      // its log does not exist any more
}

// failure is what keeps a partition from making progress.
type failure struct {
	since   time.Time // zero: no trouble
	err     error
	class   forward.Class
	count   int       // answers in a row
	retryAt time.Time // not before
	logged  bool      // that it lasts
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
	inFlight bool // the latest of them counts and is unanswered
	written  bool // waits in the window for those before it
	// offset and appendedMS are where and, on a topic with LogAppendTime, when it was
	// written.
	offset     int64
	appendedMS int64
	corrupt    int  // answers that say so
	ambiguous  bool // may be in a log
	completed  bool // the lane has heard
	lingering  bool // waits for company

	// rejected is what the records get when their turn comes; they are never sent.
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

// recycle gives the batch's memory back. A batch with an unanswered attempt is left to
// the garbage collector, because a connection may still be reading it.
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

// restampAfter is how old a time of sending is at least that is too old for a topic.
const restampAfter = time.Second

// restamp gives a batch whose timestamp is refused another time of sending, once, if it was
// held up since the first. It is the same batch to the broker, which goes by its number.
func (b *batch) restamp(err error, now time.Time) bool {
	ms := now.UnixMilli()
	if b.restamped || !errors.Is(err, sarama.ErrInvalidTimestamp) || ms-b.stampMS < restampAfter.Milliseconds() {
		return false
	}
	b.stampMS, b.restamped = ms, true
	return true
}

// unwritten says that the batch is certainly in no log and will not get there.
func (b *batch) unwritten() bool { return !b.ambiguous && b.attempts == 0 }

// full says that a record of this size would not join the open batch.
func (p *partitionState) full(size int, o *Options) bool {
	b := p.open
	return b != nil && (b.bytes+size > p.topic.limit || len(b.records) >= o.MaxBatchRecords)
}

// closeBatch ends the open batch. The next record without a key goes elsewhere.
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
