package retry

import (
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// transactMost is how many failed records of a partition go into one transaction.
const transactMost = 500

// load is what a transaction carries of a topic's records.
type load struct {
	way    *way
	parcel *parcel
}

// transact ships records together with the commit that calls them done. That commit is the
// one under way of the partition: a plain one that was made before it would otherwise be
// stored after it, and take back what it says.
func (p *partition) transact() (next time.Time) {
	if p.commits.flying || p.commits.fenced {
		return time.Time{}
	}
	var loads []load
	var records []delay.Outgoing
	also := map[*task]bool{}
	for _, w := range p.outbox.ways {
		n := min(w.open(p.now), transactMost-len(loads))
		for _, x := range w.waiting[:n] {
			w.flying++
			also[x.task] = true
			loads = append(loads, load{w, x})
			records = append(records, x.out())
		}
		w.waiting = w.waiting[n:]
	}
	if len(loads) == 0 {
		return p.outbox.next()
	}
	p.collect()
	sent := p.prepare(also)
	commit := Commit{Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: sent.offset, Metadata: sent.metadata, Epoch: p.reached.Epoch}
	p.errands.Go(func() {
		err := p.c.parts.Transactor.Transact(p.ours, records, sent.session, commit)
		p.box.post(func() { p.transacted(loads, sent, err) })
	})
	return p.outbox.next()
}

// transacted takes what became of a transaction.
func (p *partition) transacted(loads []load, sent sentCommit, err error) {
	switch {
	case err == nil:
		p.committed(sent, nil)
		for _, l := range loads {
			l.way.flying--
			p.taken(l.way, l.parcel)
		}
		return
	case ofCommit(err):
		p.committed(sent, err)
	default:
		// Nothing was stored; or nobody knows, and then a plain commit could take back what
		// the transaction says.
		p.commits.flying, p.commits.dirty = false, true
		p.commits.fenced = p.commits.fenced || errors.Is(err, ErrUncertain)
	}
	refused := refusals(err)
	for i, l := range loads {
		if why := refused[i]; why != nil {
			p.answered(l.way, l.parcel, why)
			continue
		}
		l.way.flying--
		l.way.waiting = append(l.way.waiting, l.parcel)
		if len(refused) == 0 && !ofCommit(err) && p.ours.Err() == nil {
			p.trouble(l.way, err)
		}
	}
	if errors.Is(err, ErrFatal) {
		p.c.fail(fmt.Errorf("write failed records in a transaction: %w", err))
	}
}

// refusals are those of single records, by their place in the transaction.
func refusals(err error) map[int]error {
	first, ok := errors.AsType[*RecordError](err)
	if !ok {
		return nil
	}
	refused := map[int]error{first.Index: first.Err}
	for _, r := range first.Others {
		refused[r.Index] = r.Err
	}
	return refused
}

// ofCommit says that an error is about the commit, not about the records.
func ofCommit(err error) bool {
	return errors.Is(err, ErrFenced) || errors.Is(err, ErrGone) || errors.Is(err, ErrMetadataTooLarge)
}
