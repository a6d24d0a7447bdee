package forward

import (
	"math"
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// unsealed stands in for a record's send time (delivery.second) while the record waits to be put into a transaction. Such a
// record has not been produced yet, so it does not count as waiting for a broker's response.
const unsealed = math.MinInt32

// fullBatch is how many records may wait for a transaction before that transaction should begin. The scheduler
// lets a lane have twice as many records in flight, so that it can build the next batch while one is written.
const fullBatch = 4096

// batch holds a port's records that wait for a transaction. It is protected by Port.mu.
type batch struct {
	records []delay.Outgoing // in send order; each Tag is a *delivery
	offered int              // how many of the first records the last call of Port.Batch returned
	sealed  int              // the size of the last transaction, used to preallocate the next
}

// batchedBytes counts a lane's bytes that wait for a transaction. It is protected by Forwarder.mu.
type batchedBytes struct {
	bytes  int64
	byPort map[*Port]int64
}

func (h *batchedBytes) add(p *Port, bytes int64) {
	if h.byPort == nil {
		h.byPort = map[*Port]int64{}
	}
	h.bytes += bytes
	h.byPort[p] += bytes
	if h.byPort[p] == 0 {
		delete(h.byPort, p)
	}
}

// requestFlush asks the ports to commit the records that wait for a transaction, to free the lane's in-flight capacity. It does
// nothing if running transactions use most of that capacity. Waiting for them frees more, and an extra small transaction costs as
// much as a large one. Called with Forwarder.mu held.
func (l *sharedLane) requestFlush() {
	if 2*l.batched.bytes < l.used {
		return
	}
	for p := range l.batched.byPort {
		if !p.flushWanted.Swap(true) {
			p.ready.signal()
		}
	}
}

// addToBatch adds records to the port's next transaction. They must already be in p.deliveries.
func (p *Port) addToBatch(records []delay.Outgoing) {
	p.mu.Lock()
	b := &p.batch
	if n := len(b.records) + len(records); n > cap(b.records) {
		b.records = growRecords(b.records, max(n, b.sealed))
	}
	b.records = append(b.records, records...)
	p.mu.Unlock()
	p.ready.signal()
}

// Batched returns how many records wait for a transaction; InFlight counts them too. full means that the transaction should
// begin now, because there are many records or other ports wait for the in-flight capacity that they use.
func (p *Port) Batched() (n int, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n = len(p.batch.records)
	othersWait := n > 0 && p.flushWanted.Load()
	return n, n >= fullBatch || othersWait
}

// Batch appends to dst the entries that wait for a transaction. If a record's target has failed since Send, the record is left
// out and handed back to the caller as delay.Returned. So are all later records for that target, to keep their order.
func (p *Port) Batch(dst []bucket.Entry) []bucket.Entry {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	var back []*delivery
	var failed map[string]bool
	p.mu.Lock()
	b := &p.batch
	dst = slices.Grow(dst, len(b.records))
	b.records = slices.DeleteFunc(b.records, func(o delay.Outgoing) bool {
		s := o.Tag.(*delivery)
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

// outdated reports whether the record's target, or one of its partitions, has failed since the port accepted the record.
// Called with Forwarder.mu held.
func (s *delivery) outdated() bool {
	return s.epoch != s.lane.epoch.Load() || s.isolations != s.lane.isolations
}

// Seal removes the records for one transaction from the port, and returns them in send order. The caller owns the slice, and must
// pass each record's Tag to Forwarder.Acks.
//
// Of the records that the previous call of Batch listed, Seal takes those whose due time and offset are at or before last. It
// hands the others back as delay.Returned. Dead letters that were added after Batch wait for the next transaction.
func (p *Port) Seal(last bucket.Key) []delay.Outgoing {
	second := secondOf(p.f.boot())
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	var back []*delivery
	p.mu.Lock()
	b := &p.batch
	sealed := b.records[:b.offered]
	if last != bucket.Endless {
		sealed = slices.DeleteFunc(sealed, func(o delay.Outgoing) bool {
			s := o.Tag.(*delivery)
			after := last.Less(s.entry.Key())
			if after {
				back = append(back, s)
			}
			return after
		})
	}
	later := b.records[b.offered:]
	*b = batch{records: append([]delay.Outgoing(nil), later...), sealed: len(sealed)}
	clear(later) // Recycle clears only the sealed records.
	p.mu.Unlock()
	p.markSent(sealed, second)
	p.unsend(back)
	return sealed
}

// markSent counts sealed records as waiting for a broker's response since the given second. It updates a lane once for each
// run of its records. Called with Forwarder.mu held.
func (p *Port) markSent(records []delay.Outgoing, second int32) {
	for len(records) > 0 {
		l := records[0].Tag.(*delivery).lane
		var bytes int64
		n := 0
		for ; n < len(records) && records[n].Tag.(*delivery).lane == l; n++ {
			s := records[n].Tag.(*delivery)
			s.second = second
			bytes += s.bytes
		}
		l.batched.add(p, -bytes)
		l.unanswered.add(second, n)
		records = records[n:]
	}
}

// Unbatch hands all records that wait for a transaction back to the caller, unsent, as delay.Returned. Call it after a
// transaction fails. Otherwise the waiting records would overtake those of the failed transaction, which must be sent again.
func (p *Port) Unbatch() {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.mu.Lock()
	records := p.batch.records
	p.batch = batch{}
	p.mu.Unlock()
	back := make([]*delivery, len(records))
	for i := range records {
		back[i] = records[i].Tag.(*delivery)
	}
	p.unsend(back)
}

// unsend cleans up after records that were taken out of the next transaction unsent. It frees their in-flight capacity, and
// returns each to its source partition or to the queue of dead letters. Called with Forwarder.mu held.
func (p *Port) unsend(records []*delivery) {
	f := p.f
	for _, s := range records {
		s.lane.batched.add(p, -s.bytes)
		f.admission.release(s.lane, unsealed, 1, s.bytes)
		s.endMetering(false)
		if s.queued {
			f.queueDeadLetter(s, s.refusal, 0)
		} else {
			p.end(s, delay.Returned)
		}
	}
	p.flushWanted.Store(false)
	f.admission.serveAll(f.boot())
}

// returnTrials hands back to the source partition the records that were sent only to test a recovering target.
// Their transaction is always aborted, so there is no need to wait for their acks. They keep their in-flight
// capacity until the acks arrive. Called with Forwarder.mu held.
func (p *Port) returnTrials() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.deliveries.first; s != nil; {
		next := s.next
		if s.txnTrial {
			p.deliveries.end(s, delay.Returned)
			p.ready.signal()
		}
		s = next
	}
}
