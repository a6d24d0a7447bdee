package produce

import (
	"runtime"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// inboxKeep bounds the memory kept for the next turn: about 7 MiB.
const inboxKeep = 1 << 16

// yieldRecords is how many records may wait for the loop before those who hand over more
// give way to it. The runtime lets a goroutine that is woken by a timer, or by another's
// answer, run before those that have waited for longer, so in a burst a dozen callers
// could keep the loop from the processors until all of them had handed over everything.
const yieldRecords = 512

// inbox is how everybody else reaches the loop: records and events in one
// order, so that "after this question" means the same to the loop as to who asked.
type inbox struct {
	wake chan struct{} // capacity 1
	sink forward.Sink  // for what comes after the end

	mu      sync.Mutex // guards what follows; held for copying only
	items   []inboxItem
	records []delay.Outgoing
	closed  bool

	spareItems   []inboxItem
	spareRecords []delay.Outgoing
	taken        []delay.Outgoing // the loop has them until it gives them back
}

// inboxItem is an event, or n records for a topic.
type inboxItem struct {
	do    func(now time.Time)
	topic string
	n     int
	ms    int64 // wall clock
}

func newInbox(sink forward.Sink) *inbox {
	return &inbox{wake: make(chan struct{}, 1), sink: sink}
}

// add copies the records: the caller goes on using its slice.
func (in *inbox) add(topic string, records []delay.Outgoing, ms int64) {
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		in.reject(records)
		return
	}
	in.items = append(in.items, inboxItem{topic: topic, n: len(records), ms: ms})
	in.records = append(in.records, records...)
	waiting := len(in.records)
	in.mu.Unlock()
	connection.Signal(in.wake)
	if waiting >= yieldRecords {
		runtime.Gosched()
	}
}

// reject answers for a loop that has ended. The sink may need a lock that our caller
// holds, so it is called from another goroutine.
func (in *inbox) reject(records []delay.Outgoing) {
	acks := make([]forward.Ack, 0, len(records))
	for i := range records {
		err := &forward.Error{Class: forward.Transient, Err: ErrClosed}
		acks = append(acks, forward.Ack{Tag: records[i].Tag, Err: err})
	}
	go in.sink(acks)
}

// post adds an event.
func (in *inbox) post(do func(now time.Time)) {
	in.mu.Lock()
	if !in.closed {
		in.items = append(in.items, inboxItem{do: do})
	}
	in.mu.Unlock()
	connection.Signal(in.wake)
}

// take gives the loop all there is, until giveBack.
func (in *inbox) take() ([]inboxItem, []delay.Outgoing) {
	in.mu.Lock()
	defer in.mu.Unlock()
	items := in.items
	in.taken = in.records
	in.items, in.records = in.spareItems[:0], in.spareRecords[:0]
	in.spareItems, in.spareRecords = nil, nil
	return items, in.taken
}

// recycle returns the memory that take gave.
func (in *inbox) recycle(items []inboxItem) {
	clear(items)
	clear(in.taken)
	in.mu.Lock()
	defer in.mu.Unlock()
	if cap(in.taken) <= inboxKeep {
		in.spareItems, in.spareRecords = items, in.taken
	}
	in.taken = nil
}

// close refuses what comes later and what has not been taken yet.
func (in *inbox) close() {
	in.mu.Lock()
	in.closed = true
	records := in.records
	in.items, in.records = nil, nil
	in.mu.Unlock()
	if len(records) > 0 {
		in.reject(records)
	}
}
