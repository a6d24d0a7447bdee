package forward

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// unsealed is the second of a record that waits for a transaction. No target has it yet, so it
// does not count towards a lane's silence.
const unsealed = math.MinInt32

// fullBatch records are enough for a transaction. The owner limits a lane to twice as many in
// flight, so it can build the next batch while this one is written.
const fullBatch = 4096

// batch holds a port's records that wait for a transaction. It is protected by Port.mu.
type batch struct {
	records []delay.Outgoing // in the order of sending; each Tag is a *sending
	offered int              // of records, the first so many were in the last Batch
	sealed  int              // the size of the last transaction, as a guess at the next
}

// holders counts a lane's bytes that wait for a transaction. It is protected by Forwarder.mu.
type holders struct {
	bytes  int64
	byPort map[*Port]int64
}

func (h *holders) add(p *Port, bytes int64) {
	if h.byPort == nil {
		h.byPort = map[*Port]int64{}
	}
	h.bytes += bytes
	if h.byPort[p] += bytes; h.byPort[p] == 0 {
		delete(h.byPort, p)
	}
}

// batches says whether a lane's next records wait for a transaction. Called with mu held.
func (f *Forwarder) batches(l *lane) bool { return f.opts.Transactional && l.state == open }

// hurry asks for the transactions that free a lane's room. It does not while transactions under way
// hold most of it: their end frees more, and a small batch would cost as much as a large one.
// Called with mu held.
func (l *lane) hurry() {
	if 2*l.holders.bytes < l.used {
		return
	}
	for p := range l.holders.byPort {
		if !p.full.Swap(true) {
			p.signal()
		}
	}
}

// addToBatch keeps linked records for the next transaction.
func (p *Port) addToBatch(records []delay.Outgoing) {
	p.mu.Lock()
	b := &p.batch
	if len(b.records)+len(records) > cap(b.records) { // append alone would copy a large batch many times
		b.records = slices.Grow(b.records, max(len(records), len(b.records), b.sealed))
	}
	b.records = append(b.records, records...)
	p.mu.Unlock()
	p.signal()
}

// Batched counts the records that wait for a transaction. They are part of InFlight. full says that
// the transaction should begin now, because the batch is large or others wait for its room.
func (p *Port) Batched() (n int, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n = len(p.batch.records)
	return n, n >= fullBatch || n > 0 && p.full.Load()
}

// Batch appends the entries of the waiting records to dst. It first returns those whose target has
// failed since they were taken, and all later ones for that target, which would overtake them.
func (p *Port) Batch(dst []bucket.Entry) []bucket.Entry {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	var back []*sending
	var failed map[string]bool
	p.mu.Lock()
	b := &p.batch
	dst = slices.Grow(dst, len(b.records))
	b.records = slices.DeleteFunc(b.records, func(o delay.Outgoing) bool {
		s := o.Tag.(*sending)
		if !s.outdated() && !failed[s.lane.target] {
			dst = append(dst, s.entry)
			return false
		}
		if failed == nil {
			failed = map[string]bool{}
		}
		failed[s.lane.target] = true
		back = append(back, s)
		return true
	})
	b.offered = len(b.records)
	p.mu.Unlock()
	if len(back) > 0 {
		p.unsend(back)
	}
	return dst
}

// outdated says whether the record's lane was parked, or a partition of its target isolated, since
// it was taken. Called with Forwarder.mu held.
func (s *sending) outdated() bool {
	return s.epoch != s.lane.epoch.Load() || s.isolations != s.lane.isolations
}

// Seal gives the records of the last Batch whose keys are not after last, in the order of sending, and
// returns the others of that Batch. Dead letters that were added since stay for the next one.
// The caller owns the slice, and must report each Tag to Forwarder.Acks.
func (p *Port) Seal(last bucket.Key) []delay.Outgoing {
	second := secondOf(p.f.boot())
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	var back []*sending
	p.mu.Lock()
	b := &p.batch
	sealed := slices.DeleteFunc(b.records[:b.offered], func(o delay.Outgoing) bool {
		s := o.Tag.(*sending)
		after := last.Less(s.entry.Key())
		if after {
			back = append(back, s)
		}
		return after
	})
	*b = batch{records: append([]delay.Outgoing(nil), b.records[b.offered:]...), sealed: len(sealed)}
	p.mu.Unlock()
	for rest := sealed; len(rest) > 0; {
		l, n, bytes := rest[0].Tag.(*sending).lane, 0, int64(0)
		for ; n < len(rest) && rest[n].Tag.(*sending).lane == l; n++ {
			s := rest[n].Tag.(*sending)
			s.second = second
			bytes += s.bytes
		}
		l.holders.add(p, -bytes)
		l.waits.add(second, n)
		rest = rest[n:]
	}
	p.unsend(back)
	return sealed
}

// Unbatch returns all waiting records, which must not overtake those of a failed transaction.
func (p *Port) Unbatch() {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.mu.Lock()
	records := p.batch.records
	p.batch = batch{}
	p.mu.Unlock()
	back := make([]*sending, len(records))
	for i := range records {
		back[i] = records[i].Tag.(*sending)
	}
	p.unsend(back)
}

// unsend frees the room of records that have left the batch unsealed, and returns them. It then
// decides anew whether the rest is full. Called with Forwarder.mu held.
func (p *Port) unsend(records []*sending) {
	f := p.f
	for _, s := range records {
		s.lane.holders.add(p, -s.bytes)
		f.release(s.lane, unsealed, 1, s.bytes)
		if s.kept {
			f.keepDead(s, s.refusal, 0)
		} else {
			p.end(s, delay.Returned)
		}
	}
	p.full.Store(false)
	f.serveAll(f.boot())
}

// returnProbes returns trial records without waiting for their answers: they are never committed.
// Their room is freed by the answers. Called with Forwarder.mu held.
func (p *Port) returnProbes() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.first; s != nil; {
		next := s.next
		if s.probe {
			p.endLocked(s, delay.Returned)
			p.signal()
		}
		s = next
	}
}

// probeAnswered opens a half-open lane once all trial records are back, so that none is overtaken.
// Any answer but Aborted calls for another trial: the others were then aborted for that record's sake,
// and say nothing about the target. Called with mu held.
func (f *Forwarder) probeAnswered(s *sending, err *Error, at time.Duration) {
	l := s.lane
	l.probeFailed = l.probeFailed || err.Class != Aborted
	if l.probes--; l.probes > 0 {
		return
	}
	if !l.probeFailed {
		// Only a commit ends the backoff: a target may pass every probe and fail every transaction.
		failed := l.failed
		f.thrived(l, s.epoch, at)
		l.failed = failed
	}
	l.probeFailed = false
}
