package produce

import (
	"runtime"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

// inboxKeep is the capacity, in records, of the largest buffer that the inbox keeps for reuse: about 7 MiB.
const inboxKeep = 1 << 16

// yieldRecords is the number of queued records at which Produce yields the CPU to the event loop. Go runs newly woken goroutines
// first, so in a burst the callers of Produce could otherwise keep the loop from running until they had queued everything.
const yieldRecords = 512

// inbox carries records and events from other goroutines to the event loop, in the order of their arrival.
type inbox struct {
	wake chan struct{} // capacity 1
	sink kafkaio.Sink  // receives the errors of records that arrive after close

	mu      sync.Mutex // guards the fields below; held for copying only
	items   []inboxItem
	records []delay.Outgoing
	closed  bool

	spareItems   []inboxItem
	spareRecords []delay.Outgoing
	taken        []delay.Outgoing // the records that take last returned; the event loop uses them until it calls recycle
}

// inboxItem is one message to the event loop: either a function to run, or a note that the next n queued records are for a topic.
type inboxItem struct {
	do    func(now time.Time)
	topic string
	n     int
	ms    int64 // Unix ms when Produce was called
}

func newInbox(sink kafkaio.Sink) *inbox {
	return &inbox{wake: make(chan struct{}, 1), sink: sink}
}

// add queues a copy of the records, so the caller may reuse its slice.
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
	wait.Signal(in.wake)
	if waiting >= yieldRecords {
		runtime.Gosched()
	}
}

// reject fails records with ErrClosed.
// It reports them on a new goroutine, because the caller may hold a lock that the kafkaio.Sink needs.
func (in *inbox) reject(records []delay.Outgoing) {
	acks := make([]kafkaio.Ack, 0, len(records))
	for i := range records {
		err := &kafkaio.Error{Class: kafkaio.Transient, Err: ErrClosed}
		acks = append(acks, kafkaio.Ack{Tag: records[i].Tag, Err: err})
	}
	go in.sink(acks)
}

func (in *inbox) post(do func(now time.Time)) {
	in.mu.Lock()
	if !in.closed {
		in.items = append(in.items, inboxItem{do: do})
	}
	in.mu.Unlock()
	wait.Signal(in.wake)
}

// gather yields the event loop's CPU, so that other callers of Produce can add their records to the same request.
// Otherwise the loop would send as soon as the first caller woke it, and the later records would wait a whole round trip.
func (in *inbox) gather() {
	in.mu.Lock()
	waiting := len(in.records)
	in.mu.Unlock()
	if waiting > 0 && waiting < yieldRecords {
		runtime.Gosched()
	}
}

// take removes and returns everything that is queued for the event loop. The slices are valid until recycle is called.
func (in *inbox) take() ([]inboxItem, []delay.Outgoing) {
	in.mu.Lock()
	defer in.mu.Unlock()
	items := in.items
	in.taken = in.records
	in.items = in.spareItems[:0]
	in.records = in.spareRecords[:0]
	in.spareItems = nil
	in.spareRecords = nil
	return items, in.taken
}

func (in *inbox) recycle(items []inboxItem) {
	clear(items)
	clear(in.taken)
	in.mu.Lock()
	defer in.mu.Unlock()
	if cap(in.taken) <= inboxKeep {
		in.spareItems = items
		in.spareRecords = in.taken
	}
	in.taken = nil
}

// close makes the inbox fail all queued and future records.
func (in *inbox) close() {
	in.mu.Lock()
	in.closed = true
	records := in.records
	in.items = nil
	in.records = nil
	in.mu.Unlock()
	if len(records) > 0 {
		in.reject(records)
	}
}
