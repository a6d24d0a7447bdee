package forward

import (
	"cmp"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// Acks processes the producer's acknowledgements and errors. It is the producer's Sink.
func (f *Forwarder) Acks(acks []kafkaio.Ack) {
	at := f.boot()
	now := f.now().UnixMilli()
	done := make([]success, 0, 8)
	var bad []kafkaio.Ack
	for len(acks) > 0 {
		if !succeeded(&acks[0]) {
			bad = append(bad, acks[0])
			acks = acks[1:]
			continue
		}
		n := successRun(acks)
		done = append(done, f.acknowledged(acks[:n], now))
		acks = acks[n:]
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range done {
		if d.n == 0 {
			continue
		}
		f.admission.release(d.lane, d.second, d.n, d.bytes)
		f.prober.writeSucceeded(d.lane, d.epoch, at)
	}
	for _, a := range bad {
		f.rejected(a, at)
	}
	f.admission.serveAll(at)
}

// success sums up consecutive acknowledged records of one lane, so that the lane is updated once for all of them.
type success struct {
	lane   *sharedLane
	second int32 // when the records were passed to the producer, in whole seconds of boot time
	n      int
	bytes  int64
	epoch  uint32 // the lane's count of outages when the records were sent; the highest, if they differ
}

// successRun returns how many acks at the start of the slice are successful and can be handled as a group. The
// records of a group have the same port and lane, and were sent in the same second.
func successRun(acks []kafkaio.Ack) int {
	s := acks[0].Tag.(*delivery)
	n := 1
	for n < len(acks) && succeeded(&acks[n]) {
		if !s.sentWith(acks[n].Tag.(*delivery)) {
			break
		}
		n++
	}
	return n
}

// acknowledged marks records as sent or dead-lettered in their port. All must have the same port and lane, and
// must have been sent in the same second.
func (f *Forwarder) acknowledged(acks []kafkaio.Ack, now int64) success {
	head := acks[0].Tag.(*delivery)
	p := head.port
	got := success{lane: head.lane, second: head.second}
	forwarded := 0
	p.mu.Lock()
	p.deliveries.results = slices.Grow(p.deliveries.results, len(acks))
	for i := range acks {
		s := acks[i].Tag.(*delivery)
		if s.state.hasAck() {
			continue
		}
		s.state = s.state.afterAck()
		got.n++
		got.bytes += s.bytes
		got.epoch = max(got.epoch, s.epoch)
		o := delay.Sent
		if s.refusal != nil {
			o = delay.DeadLettered
			f.metrics.deadLetter(s.refusal.Reason)
		} else {
			forwarded++
			f.metrics.late(now - s.entry.Due)
		}
		if !s.state.hasOutcome() {
			p.deliveries.end(s, o)
		}
	}
	p.mu.Unlock()
	if meter := head.lane.meter; meter != nil && forwarded > 0 {
		meter.End(forwarded, true)
	}
	p.ready.signal()
	f.metrics.forwarded.Add(float64(forwarded))
	return got
}

// rejected handles a produce error or an uncertain result. Called with mu held.
func (f *Forwarder) rejected(a kafkaio.Ack, at time.Duration) {
	s := a.Tag.(*delivery)
	l := s.lane
	s.port.mu.Lock()
	before := s.state
	s.state = before.afterAck()
	s.port.mu.Unlock()
	if before.hasAck() {
		return
	}
	f.admission.release(l, s.second, 1, s.bytes)
	s.endMetering(true)
	current := s.epoch == l.epoch.Load()
	if current && l.state == recovering {
		l.trials--
	}
	if s.txnTrial && a.Uncertain { // A transaction that only tests the target is never committed, so its record was not delivered.
		a = kafkaio.Ack{Tag: s, Err: cmp.Or(a.Err, errProbeUnanswered)}
	}
	aborted := a.Err != nil && a.Err.Class == kafkaio.Aborted
	if a.Err != nil && !aborted {
		l.noteError(a.Err, at)
	}
	h := handlingOf(a, s)
	if h.producerFailed {
		f.producer.fail(a.Err)
	}
	// Stop the lane before handing the record back to its source partition, which could otherwise resend it at once.
	if h.targetFailed && current {
		f.prober.parkFor(s, a.Err, at)
	}
	if h.action == requeueSlowly {
		l.stuckAt = at
		l.stuckErr = a.Err
	}
	if !before.hasOutcome() {
		f.apply(h, s, a.Err, at)
	}
	targetHealthy := !aborted && h.concernsOnlyRecord()
	switch {
	case s.txnTrial:
		f.prober.trialAnswered(s, a.Err, at)
	case current && targetHealthy:
		f.prober.writeSucceeded(l, s.epoch, at)
	}
}

// apply carries out the action that was chosen for a record after a produce error. It hands the record back to
// its port, or queues a dead letter. Called with mu held.
func (f *Forwarder) apply(h handling, s *delivery, err *kafkaio.Error, at time.Duration) {
	p := s.port
	switch h.action {
	case returnRecord:
		p.end(s, delay.Returned)
	case reportInDoubt:
		p.end(s, delay.InDoubt)
	case deadLetter:
		f.queueDeadLetter(s, recordRefusal(h.reason, s, err), 0)
	case requeue:
		f.queueDeadLetter(s, s.refusal, 0)
	case sendPointer:
		s.pointer = true
		f.queueDeadLetter(s, pointerRefusal(s, err), 0)
	case requeueSlowly:
		f.queueDeadLetter(s, s.refusal, at+f.opts.ProbeMax)
	}
}
