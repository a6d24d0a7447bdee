package forward

import (
	"math"
	"math/bits"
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
	p.eachDelivery(func(s *delivery) { report(s.entry.Offset) })
}

// EachSendTime calls report with the time at which each of those entries was sent to its target, in epoch ms. It leaves out dead letters.
func (p *Port) EachSendTime(report func(at int64)) {
	p.eachDelivery(func(s *delivery) {
		if s.sentAt != 0 {
			report(s.sentAt)
		}
	})
}

func (p *Port) eachDelivery(visit func(*delivery)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.deliveries.first; s != nil; s = s.next {
		visit(s)
	}
	for _, s := range p.deliveries.results {
		visit(s)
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

const (
	// usualHeaders is the initial estimate of a forwarded record's headers: delay-id, delay-due and a few original ones.
	usualHeaders = 5
	// usualValues estimates the size in bytes of the header values that the scheduler adds to a record. It covers
	// the partition, offset, timestamp and due time in decimal, but not the source topic's name.
	usualValues = 42
	// maxHeaders limits how many headers are preallocated for each record.
	maxHeaders = 32
)

// builder builds outgoing records. Their headers share one buffer, sized from the records of the previous send.
type builder struct {
	now         int64
	out         []delay.Outgoing
	space       delay.Space
	headers     int               // total number of headers built
	partitioner delay.Partitioner // the target's partitioner
}

func (b *builder) add(s *delivery) {
	o := delay.Origin{Topic: s.port.topic, Partition: s.port.partition, Offset: s.entry.Offset, Due: s.entry.Due}
	m := s.entry.Message
	target := s.lane.target
	var out delay.Outgoing
	switch {
	case s.refusal == nil:
		s.sentAt = b.now
		out = m.Forward(s.port.rules, o, target, &b.space)
		out.Placement = m.Place(b.partitioner, target)
	case s.pointer:
		out = m.Pointer(o, target, *s.refusal, b.now)
	default:
		out = m.DeadLetter(s.port.rules, o, target, *s.refusal, b.now, &b.space)
	}
	b.headers += len(out.Headers)
	out.Tag = s
	b.out = append(b.out, out)
}

// delivery is one attempt to send a record, and the Tag that the producer returns with its Ack. It is
// never reused, so a duplicate or late Ack cannot complete another record.
type delivery struct {
	entry  bucket.Entry
	port   *Port
	lane   *sharedLane
	bytes  int64 // in-flight capacity that the record uses
	sentAt int64 // epoch ms; 0: it is a dead letter
	epoch  uint32
	// second is when the record was sent, in seconds of boot time. It is the constant unsealed while the
	// record waits for a transaction.
	second  int32
	refusal *delay.Refusal // the dead-letter reason; nil if the record goes to its target

	// The small fields are adjacent to avoid padding, because this struct is allocated for every record in flight.
	isolations uint16 // lane.isolations at the time the record was accepted; differs if a target partition has failed since
	queued     bool   // the record came from the queue of dead letters, and goes back there if the send fails
	pointer    bool   // dead-letter only the record's topic, partition and offset, because its payload is too large
	txnTrial   bool   // the record tests a recovering target under exactly-once, and is never committed

	// Protected by Port.mu.
	state      deliveryState
	outcome    delay.Outcome
	space      *headerSpace // has the record's headers; nil after its Ack
	prev, next *delivery    // links in the port's deliveryList
}

// deliveryState says which of its two events a delivery has had: the producer's Ack, and the outcome for its port.
// They can come in either order:
//
//	outstanding -> answered -> settled
//	outstanding -> endedEarly -> settled
type deliveryState uint8

const (
	outstanding deliveryState = iota
	answered                  // the Ack has come, and the outcome is being decided
	endedEarly                // the port no longer waits for an Ack: it has stopped, or the record was never produced
	settled
)

func (st deliveryState) hasAck() bool     { return st == answered || st == settled }
func (st deliveryState) hasOutcome() bool { return st == endedEarly || st == settled }

func (st deliveryState) afterAck() deliveryState {
	if st.hasOutcome() {
		return settled
	}
	return answered
}

func (st deliveryState) afterOutcome() deliveryState {
	if st.hasAck() {
		return settled
	}
	return endedEarly
}

// sentWith reports whether two records have the same port and lane, and were sent in the same second.
func (s *delivery) sentWith(other *delivery) bool {
	return s.port == other.port && s.lane == other.lane && s.second == other.second
}

func (s *delivery) size() int64 {
	if s.pointer {
		return recordOverhead
	}
	return sizeOf(&s.entry)
}

// deliveryList holds a port's records from when they are accepted until Port.Drain reports them. Port.mu protects it.
type deliveryList struct {
	metrics  *metrics
	first    *delivery   // linked list of the deliveries without an outcome
	results  []*delivery // the deliveries with an outcome, for Drain
	returned int         // how many entries of the field results have the outcome delay.Returned
}

func (d *deliveryList) link(s *delivery) {
	s.next = d.first
	if d.first != nil {
		d.first.prev = s
	}
	d.first = s
}

func (d *deliveryList) end(s *delivery, o delay.Outcome) {
	d.unlink(s)
	s.outcome = o
	d.results = append(d.results, s)
	switch o {
	case delay.Returned:
		d.returned++
		d.metrics.returned.Inc()
	case delay.InDoubt:
		d.metrics.inDoubt.Inc()
	case delay.Sent, delay.DeadLettered, delay.AwaitingDLQ:
	}
}

func (d *deliveryList) unlink(s *delivery) {
	s.state = s.state.afterOutcome()
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		d.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
	s.prev = nil
	s.next = nil
}

// spareRecords[i] holds empty slices with room for at least 1<<i records. The sizes are kept apart, so that a small
// transaction does not keep a large slice alive.
var spareRecords [bits.UintSize]sync.Pool

// Recycle lets a later transaction reuse a slice that Port.Seal returned. Calling it is optional. The caller must not
// use the slice afterwards.
func Recycle(records []delay.Outgoing) {
	if cap(records) == 0 {
		return
	}
	clear(records)
	records = records[:0]
	spareRecords[bits.Len(uint(cap(records)))-1].Put(&records)
}

// growRecords moves records to a slice with room for n records in all, and recycles the old slice. n must be positive.
func growRecords(records []delay.Outgoing, n int) []delay.Outgoing {
	defer Recycle(records)
	size := bits.Len(uint(n - 1))
	if spare, ok := spareRecords[size].Get().(*[]delay.Outgoing); ok {
		return append(*spare, records...)
	}
	return append(make([]delay.Outgoing, 0, 1<<size), records...)
}

const (
	// recordOverhead estimates the bytes that a record in flight needs beyond its payload: its delivery struct,
	// up to usualHeaders headers, and its share of the producer's batch.
	recordOverhead = 256
	// headerOverhead is what each further header needs, even an empty one: a delay.Header and its encoded lengths.
	headerOverhead = 48 + 8
)

// queuedSize returns the memory of a record whose headers are still packed.
func queuedSize(e *bucket.Entry) int64 { return int64(len(e.Message)) + recordOverhead }

// sizeOf returns the memory of a record in flight.
func sizeOf(e *bucket.Entry) int64 {
	return queuedSize(e) + int64(max(e.Message.HeaderCount()-usualHeaders, 0))*headerOverhead
}

// Meter counts one target's records in flight, for a rate limit. It is told when records are sent and when they get their
// outcome. That includes the records of a port that was closed or abandoned, because they can still reach the target. Dead
// letters are not counted. A Meter must be safe for concurrent use, and must not block or call the Forwarder.
type Meter interface {
	// Begin counts n records that go to the producer, or begin to wait for a transaction.
	Begin(n int)
	// End reports that n records counted by Begin are no longer in flight: they were acknowledged, they failed, or their
	// transaction ended. Each record is reported once. produced is false for records that were taken back before they reached the
	// producer.
	End(n int, produced bool)
}

// UseMeters sets the function that returns a target's Meter. That function returns nil for a target without a rate limit. Call
// UseMeters before the first Open.
func (f *Forwarder) UseMeters(meter func(target string) Meter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lanes.meter = meter
}

// endMetering tells the target's Meter of a record's outcome.
func (s *delivery) endMetering(produced bool) {
	if s.lane.meter != nil && s.refusal == nil {
		s.lane.meter.End(1, produced)
	}
}
