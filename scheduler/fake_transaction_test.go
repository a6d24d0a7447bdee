package scheduler

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

const transactionInterval = 50 * time.Millisecond

// txnOutcome scripts the result of a transaction. The zero value commits at once, unless the group or a target refuses.
type txnOutcome struct {
	decided  time.Duration // delay until it is committed or aborted
	answered time.Duration // further delay until its writer gets the answer
	err      error         // aborts it
	inDoubt  bool          // the writer gets ErrInDoubt instead of the outcome
}

// fakeTransactions is the fake group's transaction state. The group's lock guards it.
type fakeTransactions struct {
	script     func(records int) txnOutcome // nil: every transaction commits at once
	plain      int                          // commits outside a transaction
	open       map[*fakeSession]int
	overlapped bool // a session had two transactions at once
	aborted    int  // aborted transactions that had records
	inDoubt    bool // a transaction ended in doubt, so a new assignment must follow
	records    int  // committed records
	largest    int
}

// transact sets the outcome of the next transactions.
func (g *fakeGroup) transact(f func(records int) txnOutcome) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.txn.script = f
}

// transactOnce sets the outcome of the next transaction with records.
func (g *fakeGroup) transactOnce(f txnOutcome) {
	g.transact(func(records int) (next txnOutcome) {
		if records > 0 {
			next, f = f, txnOutcome{}
		}
		return next
	})
}

func (g *fakeGroup) transactions() fakeTransactions {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.txn
}

// owesAssignment reports, once, that a transaction has ended in doubt.
func (g *fakeGroup) owesAssignment() (owes bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	owes, g.txn.inDoubt = g.txn.inDoubt, false
	return owes
}

// Transact implements Transactor. It checks the group generation when the transaction commits or aborts, so a transaction cannot
// change the offsets that a later owner has fetched. The caller may get its answer after that owner has started.
func (s *fakeSession) Transact(c kafkaio.Commit, records []delay.Outgoing) {
	g := s.g
	g.mu.Lock()
	defer g.mu.Unlock()
	var f txnOutcome
	if g.txn.script != nil {
		f = g.txn.script(len(records))
	}
	if g.txn.open == nil {
		g.txn.open = map[*fakeSession]int{}
	}
	g.txn.open[s]++
	g.txn.overlapped = g.txn.overlapped || g.txn.open[s] > 1
	var batch []batched
	for _, r := range records {
		batch = append(batch, r.Tag.(batched))
	}
	// Under synctest a timer must not be armed with zero.
	time.AfterFunc(f.decided+time.Nanosecond, func() {
		err := s.decide(c, batch, f.err)
		time.AfterFunc(f.answered+time.Nanosecond, func() {
			if f.inDoubt {
				err = kafkaio.ErrInDoubt
			}
			if len(batch) > 0 {
				batch[0].port.answer(batch, err)
			}
			g.mu.Lock()
			g.txn.open[s]--
			g.txn.inDoubt = g.txn.inDoubt || f.inDoubt
			g.mu.Unlock()
			c.Done(err)
		})
	})
}

// decide stores both the records and the commit, or neither.
func (s *fakeSession) decide(c kafkaio.Commit, batch []batched, err error) error {
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	if len(batch) == 0 {
		if err != nil {
			return err
		}
		return s.store(c)
	}
	out := batch[0].port.out
	out.mu.Lock()
	defer out.mu.Unlock()
	for i := range batch {
		b := &batch[i]
		b.rejected = out.rejecting[b.target]
		if bounced := out.bounce[b.target] > 0; bounced || b.rejected || out.refuse[b.target] {
			out.bounce[b.target], err = max(out.bounce[b.target]-1, 0), kafkaio.ErrAborted
		}
	}
	if err == nil {
		err = s.store(c)
	}
	if err != nil {
		s.g.txn.aborted++
		return err
	}
	for _, b := range batch {
		b.port.delivered(b.target, b.e, b.at)
	}
	s.g.txn.records, s.g.txn.largest = s.g.txn.records+len(batch), max(s.g.txn.largest, len(batch))
	return nil
}

// batched is a record that waits for a transaction or is in one. It is the tag of its Outgoing.
type batched struct {
	port     *fakePort
	flying   map[int64]bucket.Entry // the port's records in flight, until it abandons them
	e        bucket.Entry
	target   string
	outcome  delay.Outcome
	at       time.Time
	rejected bool // its target rejects it permanently
}

// keep adds entries to the batch. The caller holds both locks.
func (p *fakePort) keep(target string, entries []bucket.Entry, o delay.Outcome) int {
	if p.returning > 0 && p.out.ordered {
		return 0
	}
	n := min(len(entries), max(p.room-len(p.waiting), 0))
	for _, e := range entries[:n] {
		p.flying[e.Offset] = e
		p.waiting = append(p.waiting, batched{port: p, flying: p.flying, e: e, target: target, outcome: o, at: p.out.clock.wall()})
	}
	if full := n < len(entries); n > 0 || full && !p.full {
		p.full = p.full || full
		p.signal()
	}
	return n
}

// report is called under the port's lock.
func (p *fakePort) report(b batched, o delay.Outcome) {
	if _, ok := b.flying[b.e.Offset]; !ok {
		return
	}
	delete(b.flying, b.e.Offset)
	if p.ended = append(p.ended, result{b.e, o}); o == delay.Returned {
		p.returning++
	}
	p.signal()
}

// returnWaiting is called under the port's lock.
func (p *fakePort) returnWaiting(which func(batched) bool) {
	p.waiting = slices.DeleteFunc(p.waiting, func(b batched) bool {
		if which(b) {
			p.report(b, delay.Returned)
			return true
		}
		return false
	})
	p.listed, p.full = 0, p.full && len(p.waiting) > 0
}

// answer reports the records of a transaction. Like the real port, it keeps a rejected one as a dead letter.
func (p *fakePort) answer(batch []batched, err error) {
	noDLQ := p.out.isRefusing("dlq")
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range batch {
		_, flying := b.flying[b.e.Offset]
		switch {
		case err == nil:
			p.report(b, b.outcome)
		case err == kafkaio.ErrInDoubt: //nolint:errorlint // not wrapped
			p.report(b, delay.InDoubt)
		case b.rejected && noDLQ:
			p.report(b, delay.AwaitingDLQ)
		case b.rejected && flying && !p.shut:
			b.target, b.outcome, b.rejected = "dlq", delay.DeadLettered, false
			p.waiting = append(p.waiting, b)
			p.signal()
		default:
			p.report(b, delay.Returned)
		}
	}
}

// Batched implements Port.
func (p *fakePort) Batched() (int, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting), p.full
}

// Batch implements Port.
func (p *fakePort) Batch(dst []bucket.Entry) []bucket.Entry {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.returnWaiting(func(b batched) bool { return p.out.refuse[b.target] })
	for _, b := range p.waiting {
		dst = append(dst, b.e)
	}
	p.listed = len(p.waiting)
	return dst
}

// Seal implements Port.
func (p *fakePort) Seal(last bucket.Key) (records []delay.Outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.waiting[:p.listed] {
		if b.e.Due < last.Due || b.e.Due == last.Due && b.e.Offset <= last.Offset {
			records = append(records, delay.Outgoing{Topic: b.target, Tag: b})
		} else {
			p.report(b, delay.Returned)
		}
	}
	p.waiting, p.listed, p.full = p.waiting[p.listed:], 0, false
	p.signal()
	return records
}

// Unbatch implements Port. It keeps the dead letter of a record that its target rejected. If returned, that record would be
// sent and rejected again for ever.
func (p *fakePort) Unbatch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.returnWaiting(func(b batched) bool { return b.outcome == delay.Sent || b.e.Message.Refused() })
}
