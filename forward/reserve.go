package forward

import (
	"cmp"
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// reservation is in-flight capacity that is set aside for n records in a lane. Until the reservation is used
// or cancelled, the counter lane.submitting includes it as a send in progress.
type reservation struct {
	lane       *sharedLane
	submitting *atomic.Int32
	producer   kafkaio.Producer
	epoch      uint32
	second     int32  // the send time in seconds of boot time, or the constant unsealed if the records wait for a transaction
	isolations uint16 // how often the target's partitions had been isolated (lane.isolations) at the time of reserving
	txnTrial   bool
	isolated   *map[string]*isolatedSet // the failing partitions of all targets at the time of reserving
	n          int
	bytes      int64
	// toDLQ is set if the records go to a dead-letter topic. The field refusal is then their common dead-letter
	// reason, or nil if each record has its own.
	toDLQ   bool
	refusal *delay.Refusal
}

// batched reports whether the records wait for a transaction, instead of going to the producer at once.
func (r *reservation) batched() bool { return r.second == unsealed }

// assign gives a record of the given size its part of the reservation.
func (r *reservation) assign(s *delivery, bytes int64) {
	s.lane = r.lane
	s.bytes = bytes
	s.epoch = r.epoch
	s.second = r.second
	s.isolations = r.isolations
	s.txnTrial = r.txnTrial
}

// outdated reports whether the lane has failed, or any target's isolated partitions have changed, since r was made.
func (r *reservation) outdated(lanes *laneTable) bool {
	return r.lane.epoch.Load() != r.epoch || lanes.isolated.Load() != r.isolated
}

// metered reports whether the records count against a rate limit.
func (r *reservation) metered() bool { return r.lane.meter != nil && !r.toDLQ }

// lane returns a target's lane, and creates it if needed. It returns nil if the producer is unusable, Options.MaxLanes is
// reached, or the rate limit on topic metadata lookups is exceeded. p is nil for queued dead letters. Called with mu held.
func (f *Forwarder) lane(target string, p *Port, at time.Duration) *sharedLane {
	if !f.producer.usable() {
		return nil
	}
	if l := f.lanes.byName[target]; l != nil {
		l.usedAt = at
		return l
	}
	l := f.lanes.create(target, p, at)
	if l != nil {
		f.prober.start(l)
	}
	return l
}

// reserve reserves in-flight capacity in the target's lane. If the target has been missing or forbidden for too long, it reserves
// in the lane of the dead-letter topic instead.
func (f *Forwarder) reserve(p *Port, target string, sizes []int64, at time.Duration) reservation {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lane(target, p, at)
	if l == nil {
		f.lanes.waitForLane(p)
		return reservation{}
	}
	if l.isolated != p.seen {
		p.ready.signal() // The target's failing partitions have changed. Wake the caller to get the new list from Port.Apart.
		return reservation{}
	}
	return f.reserveFor(l, p, sizes, at)
}

// reserveFor reserves in-flight capacity in l. If l's target has been missing or forbidden for too long, it reserves in the lane
// of the dead-letter topic instead. Called with mu held.
func (f *Forwarder) reserveFor(l *sharedLane, p *Port, sizes []int64, at time.Duration) reservation {
	if !f.prober.mayGiveUp(l, at) {
		return f.reserveIn(l, p, sizes, at)
	}
	r := f.reserveDLQLocked(p, sizes, at)
	r.refusal = l.refused.reason
	if r.n > 0 {
		l.refused.diverted = true
	}
	if r.n < len(sizes) {
		// Make the port wait for the target's lane as well as the DLQ's, because the target may recover before the DLQ has room.
		f.admission.enqueue(l, newWaiter(p, sizes))
	} else {
		l.waiting.leave(p)
	}
	return r
}

// reserveDLQ reserves in-flight capacity in the lane of the port's dead-letter topic.
func (f *Forwarder) reserveDLQ(p *Port, sizes []int64, at time.Duration) reservation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reserveDLQLocked(p, sizes, at)
}

func (f *Forwarder) reserveDLQLocked(p *Port, sizes []int64, at time.Duration) reservation {
	l := f.lane(p.dlqTopic, p, at)
	if l == nil {
		f.lanes.waitForLane(p)
		return reservation{}
	}
	l.isDLQ = true
	r := f.reserveIn(l, p, sizes, at)
	r.toDLQ = true
	return r
}

func (f *Forwarder) reserveIn(l *sharedLane, p *Port, sizes []int64, at time.Duration) reservation {
	second := secondOf(at)
	if f.admission.batches(l) {
		second = unsealed
	}
	n := f.admission.admit(l, p, sizes, second, at)
	if n == 0 {
		return reservation{}
	}
	l.submitting.Add(1)
	r := reservation{
		lane:       l,
		submitting: l.submitting,
		producer:   f.producer.current,
		epoch:      l.epoch.Load(),
		second:     second,
		isolations: l.isolations,
		txnTrial:   f.opts.Transactional && second != unsealed,
		isolated:   f.lanes.isolated.Load(),
		n:          n,
	}
	for _, b := range sizes[:n] {
		r.bytes += b
	}
	switch {
	case r.txnTrial:
		l.txnTrials += n
	case r.batched() && p != nil: // p is nil for queued dead letters, which reserveQueued counts.
		l.batched.add(p, r.bytes)
		f.admission.serve(l, at)
	}
	return r
}

// submit builds the reserved records and passes them to the producer, or adds them to the next transaction. It cancels the
// reservation and returns false if, in the meantime, the lease has ended, the target or one of its partitions has failed, or
// earlier records have come back unsent.
func (p *Port) submit(r reservation, entries []bucket.Entry, buffers *scratch) bool {
	defer r.submitting.Add(-1)
	n := len(entries)
	records := make([]delivery, n)
	b := builder{now: p.f.now().UnixMilli(), out: buffers.out[:0], space: delay.Space{
		Headers: make([]delay.Header, 0, n*p.headers),
		Values:  make([]byte, 0, n*(len(p.topic)+usualValues)),
	}}
	b.partitioner = p.rules.PartitionerFor(r.lane.target)
	for i := range entries {
		s := &records[i]
		s.entry = entries[i]
		s.port = p
		r.assign(s, buffers.sizes[i])
		if r.toDLQ {
			s.refusal = cmp.Or(r.refusal, entries[i].Message.Refusal(), unexplained)
		}
		b.add(s)
	}
	// Check again: the lease or the target's state may have changed while the records were being built.
	handed := p.leased(p.f.boot()) && !r.outdated(&p.f.lanes) && !p.hasReturned()
	if handed && r.metered() {
		r.lane.meter.Begin(n)
	}
	switch {
	case !handed:
		p.f.cancelReservation(r, p)
	case r.batched():
		p.track(records)
		p.addToBatch(b.out)
	default:
		p.track(records)
		r.producer.Produce(r.lane.target, b.out)
	}
	clear(b.out)
	p.headers = min((b.headers+n-1)/n, maxHeaders)
	return handed
}

// cancelReservation releases a reservation that could not be used, and queues the port to try again.
func (f *Forwarder) cancelReservation(r reservation, p *Port) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := r.lane
	f.admission.release(l, r.second, r.n, r.bytes)
	if l.state == recovering && l.epoch.Load() == r.epoch {
		l.trials -= r.n
	}
	switch {
	case r.txnTrial:
		l.txnTrials -= r.n
	case r.batched():
		l.batched.add(p, -r.bytes)
	}
	f.admission.enqueue(l, waiter{port: p})
	f.admission.serveAll(f.boot())
}

// unexplained is the dead-letter reason for a record that is passed to SendDeadLetters without one. Without a reason, the record
// would be reported as delivered to its target.
var unexplained = &delay.Refusal{Reason: delay.ReasonMalformedHeader, Detail: "refused"}
