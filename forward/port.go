package forward

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Port sends the due records of one source partition. Only that partition's goroutine, the port's
// owner, may call its methods.
type Port struct {
	f             *Forwarder
	topic         string
	partition     int32
	rules         *delay.Rules
	dlqTopic      string // the source's dead-letter topic
	ready         wakeup
	lease         atomic.Int64 // the port may send only until this time, on the forwarder's boot clock
	queuedLetters atomic.Int64 // the number of this port's dead letters in dlqQueues
	flushWanted   atomic.Bool  // other ports wait for in-flight capacity, so commit p.batch soon; written under Forwarder.mu

	// Only the source partition's goroutine uses these fields.
	inFlight int
	spare    []*delivery
	seen     *isolatedSet // the target's failing partitions, as Port.Apart last returned them
	headers  int          // the estimated number of headers in a record, for preallocation

	// Forwarder.mu protects the next two fields. Only the source partition's goroutine writes state, so it reads it without the lock.
	state   portState
	lookups tokenBucket // rate limit for lookups of new topics

	// mu protects the fields below.
	mu         sync.Mutex
	deliveries deliveryList
	batch      batch
}

// portState says whether a port accepts records.
type portState uint8

const (
	portSending   portState = iota // from Open or Resume on
	portWithdrawn                  // from Withdraw or Abandon until Resume
	portClosed                     // from Close on, for good
)

// chunk is the most records passed to the producer in one call. Those records share their allocations, so a
// larger chunk would keep memory alive longer.
const chunk = 512

// maxSpare is the largest capacity of a buffer of results that an idle port keeps for reuse.
const maxSpare = 64

// scratch has the buffers of one call to the producer. All ports share a pool of them, because few send at any moment.
type scratch struct {
	sizes [chunk]int64
	out   [chunk]delay.Outgoing
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// Send sends entries to one target, in order, and returns how many it accepted. If it accepts only some, wait for a signal on
// Ready before sending the rest.
func (p *Port) Send(target string, entries []bucket.Entry) int {
	return p.send(entries, func(f *Forwarder, sizes []int64, at time.Duration) reservation {
		return f.reserve(p, target, sizes, at)
	})
}

// Expect announces that records for a target will be due soon, so that its metadata is fetched before
// the burst. It is only a hint, never blocks, and may be called repeatedly.
func (p *Port) Expect(target string) {
	if p.state != portSending {
		return
	}
	at := p.f.boot()
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.lane(target, p, at)
}

// StopWaiting says that the records for a target which the port did not accept are gone, as after a cancel. A failing target
// or dead-letter topic is reported only while records wait for it. The caller must offer its remaining records again.
func (p *Port) StopWaiting(target string) {
	f := p.f
	f.mu.Lock()
	defer f.mu.Unlock()
	leave := func(l *sharedLane) {
		if l != nil && l.state != healthy {
			l.waiting.leave(p)
			f.admission.serve(l, f.boot())
		}
	}
	leave(f.lanes.byName[p.dlqTopic])
	if l := f.lanes.byName[target]; l != nil {
		leave(l)
		for _, part := range l.parts {
			leave(part)
		}
	}
}

// Parked reports whether a target is failing, so that Send accepts no record for it until a probe succeeds. It is false once the
// target's records are dead-lettered.
func (p *Port) Parked(target string) bool {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	l := p.f.lanes.byName[target]
	return l != nil && l.state == parked && !l.givenUp()
}

// SendDeadLetters is like Send, but sends to the dead-letter topic. Each entry's Message must contain the
// reason (a delay.Refusal).
func (p *Port) SendDeadLetters(entries []bucket.Entry) int {
	return p.sendAll(entries, func(f *Forwarder, sizes []int64, at time.Duration) reservation {
		return f.reserveDLQ(p, sizes, at)
	})
}

// reserver finds a lane and reserves in-flight capacity in it.
type reserver func(f *Forwarder, sizes []int64, at time.Duration) reservation

// send sends entries to their target. A retry record whose headers disagree about its original topic (delay.Request.Conflict) is
// queued for the dead-letter topic instead, without delaying the other entries.
func (p *Port) send(entries []bucket.Entry, reserve reserver) int {
	taken := 0
	for taken < len(entries) {
		part := entries[taken:min(taken+chunk, len(entries))]
		refused := slices.IndexFunc(part, func(e bucket.Entry) bool { return e.Message.Refused() })
		if refused >= 0 {
			part = part[:refused]
		}
		n := p.sendAll(part, reserve)
		taken += n
		if n < len(part) {
			break
		}
		if refused >= 0 {
			if !p.divert(entries[taken]) {
				break
			}
			taken++
		}
	}
	return taken
}

// divert queues an entry for the dead-letter topic instead of its target, and reports whether the port accepted it.
func (p *Port) divert(e bucket.Entry) bool {
	if !p.maySend(p.f.boot()) {
		return false
	}
	records := []delivery{{entry: e, port: p}}
	p.track(records)
	p.inFlight++
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.queueDeadLetter(&records[0], e.Message.Refusal(), 0)
	return true
}

func (p *Port) maySend(at time.Duration) bool {
	return p.state == portSending && p.leased(at) && !p.hasReturned()
}

func (p *Port) sendAll(entries []bucket.Entry, reserve reserver) int {
	taken := 0
	for taken < len(entries) {
		part := entries[taken:min(taken+chunk, len(entries))]
		n := p.sendChunk(part, reserve)
		taken += n
		if n < len(part) {
			break
		}
	}
	return taken
}

func (p *Port) sendChunk(entries []bucket.Entry, reserve reserver) int {
	at := p.f.boot()
	if !p.maySend(at) {
		return 0
	}
	buffers := scratches.Get().(*scratch)
	defer scratches.Put(buffers)
	sizes := buffers.sizes[:0]
	for i := range entries {
		if entries[i].Message == nil {
			break // The payload is not in memory, and must be refetched from Kafka first.
		}
		sizes = append(sizes, sizeOf(&entries[i]))
	}
	if len(sizes) == 0 {
		return 0
	}
	r := reserve(p.f, sizes, at)
	if r.n == 0 {
		return 0
	}
	if !p.submit(r, entries[:r.n], buffers) {
		return 0
	}
	p.inFlight += r.n
	return r.n
}

func (p *Port) leased(at time.Duration) bool { return int64(at) < p.lease.Load() }

// hasReturned reports whether the port has unsent records that the caller has not collected with Drain yet. Until it does, no
// newer record may be sent, because it would overtake them.
func (p *Port) hasReturned() bool {
	p.mu.Lock()
	owes := p.deliveries.returned > 0
	p.mu.Unlock()
	if owes {
		p.ready.signal()
	}
	return owes
}

// Drain calls report for each entry whose send has finished since the last call, with the outcome.
func (p *Port) Drain(report func(e bucket.Entry, o delay.Outcome)) {
	p.mu.Lock()
	done := p.deliveries.results
	p.inFlight -= len(done)
	p.deliveries.results = p.reusable(p.spare)
	p.deliveries.returned = 0
	p.mu.Unlock()
	for i, s := range done {
		e := s.entry
		s.entry.Message = nil // s shares an allocation with other deliveries, so release its payload now
		done[i] = nil
		report(e, s.outcome)
	}
	p.spare = p.reusable(done)
}

// reusable empties a buffer of results for reuse. It returns nil instead if the buffer is large and nothing is in
// flight, to free the memory.
func (p *Port) reusable(results []*delivery) []*delivery {
	if p.inFlight == 0 && cap(results) > maxSpare {
		return nil
	}
	return results[:0]
}

// Ready returns a channel that is signalled when there are results to drain or capacity to send.
func (p *Port) Ready() <-chan struct{} { return p.ready }

// InFlight returns the number of entries that were accepted and not yet drained.
func (p *Port) InFlight() int { return p.inFlight }

// EachInFlight calls report with the offset of each entry that InFlight counts.
func (p *Port) EachInFlight(report func(offset int64)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.deliveries.first; s != nil; s = s.next {
		report(s.entry.Offset)
	}
	for _, s := range p.deliveries.results {
		report(s.entry.Offset)
	}
}

// Held returns how many of the entries counted by InFlight are queued for the dead-letter topic. They have not
// been passed to the producer, so the caller must not count them against its own limit on records in flight.
func (p *Port) Held() int { return int(p.queuedLetters.Load()) }

// SetLease allows the port to send until the given time, on the clock that was passed to New as boot.
func (p *Port) SetLease(until time.Duration) {
	was := p.leased(p.f.boot())
	p.lease.Store(int64(until))
	if !was {
		p.ready.signal()
	}
}

// Withdraw stops sending until Resume is called. Records that have not reached the producer are handed back through Drain as
// delay.Returned. With Options.Transactional, so is every record that is not yet part of a transaction (see Seal).
func (p *Port) Withdraw() {
	f := p.f
	f.mu.Lock()
	if p.state == portSending {
		p.state = portWithdrawn
	}
	f.lanes.leave(p)
	for _, s := range f.dlq.removePort(p) {
		p.end(s, delay.Returned)
	}
	if f.opts.Transactional {
		p.returnTrials()
	}
	f.admission.serveAll(f.boot())
	f.mu.Unlock()
	// Wait until any dead letters that another goroutine has just dequeued for this port have reached the producer.
	f.dlqSending.Lock()
	f.dlqSending.Unlock() //nolint:staticcheck // SA2001: a barrier, nothing to protect
	if f.opts.Transactional {
		p.Unbatch()
	}
}

// Resume undoes Withdraw.
func (p *Port) Resume() {
	p.f.mu.Lock()
	if p.state == portWithdrawn {
		p.state = portSending
	}
	p.f.mu.Unlock()
	p.ready.signal()
}

// Abandon calls Withdraw, and stops waiting for acks. Drain reports every unacknowledged record as delay.InDoubt.
func (p *Port) Abandon() {
	p.Withdraw()
	p.mu.Lock()
	for p.deliveries.first != nil {
		p.deliveries.end(p.deliveries.first, delay.InDoubt)
	}
	p.mu.Unlock()
	p.ready.signal()
}

// Close calls Abandon and discards the outcomes that Drain has not reported. It is idempotent.
func (p *Port) Close() {
	if p.state == portClosed {
		return
	}
	p.lease.Store(math.MinInt64)
	p.Abandon()
	p.f.mu.Lock()
	p.state = portClosed
	p.f.mu.Unlock()
	p.mu.Lock()
	p.deliveries.results = nil
	p.deliveries.returned = 0
	p.mu.Unlock()
	p.spare = nil
	p.inFlight = 0
}

// track adds records to the port's outstanding deliveries. It must be called before they are produced.
func (p *Port) track(records []delivery) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range records {
		p.deliveries.link(&records[i])
	}
}

// end sets a record's outcome for Drain to report, unless the record already has an outcome.
func (p *Port) end(s *delivery, o delay.Outcome) {
	p.mu.Lock()
	if !s.state.hasOutcome() {
		p.deliveries.end(s, o)
	}
	p.mu.Unlock()
	p.ready.signal()
}
