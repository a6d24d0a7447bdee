package retry

import (
	"errors"
	"fmt"
	"math"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// sendFailed produces the queued retries and dead letters that may be sent now, in a transaction if ExactlyOnce is set.
// The result is the time at which to try a failing topic again, or zero.
func (p *partition) sendFailed() (next time.Time) {
	if p.c.opts.ExactlyOnce {
		return p.transact()
	}
	for _, w := range p.outbox.byTopic {
		for _, x := range w.take(p.now, math.MaxInt) {
			p.c.parts.Outlet.Send(x.outgoing(), func(err error) {
				p.box.post(func() { p.produced(w, x, err) })
			})
		}
	}
	return p.outbox.next()
}

// produced handles the result of writing a retry or dead letter. Only on success is the consumed record complete.
func (p *partition) produced(w *destination, x *failedRecord, err error) {
	switch {
	case err == nil:
		p.finish(x.task)
		p.outbox.written(w, x)
	case errors.Is(err, ErrTooLarge), errors.Is(err, ErrRejected):
		p.outbox.shrink(w, x, err, p.now)
	default:
		if errors.Is(err, ErrFatal) {
			p.c.fail(fmt.Errorf("write a failed record to %s: %w", w.topic, err))
		}
		// The error is transient or the outcome is unknown. Sending again gives at-least-once delivery.
		w.requeue(x)
		p.outbox.backOff(w, err, p.now)
	}
}

const maxTransactionRecords = 500

type transactionItem struct {
	to     *destination
	record *failedRecord
}

// transact writes failed records and commits their offsets in one transaction. It does nothing while a plain
// commit is in flight, because that commit could be stored later and overwrite the offset from the transaction.
func (p *partition) transact() (next time.Time) {
	if p.commits.inFlight || p.commits.fenced {
		return time.Time{}
	}
	var items []transactionItem
	var records []delay.Outgoing
	also := map[*task]bool{}
	for _, w := range p.outbox.byTopic {
		for _, x := range w.take(p.now, maxTransactionRecords-len(items)) {
			also[x.task] = true
			items = append(items, transactionItem{w, x})
			records = append(records, x.outgoing())
		}
	}
	if len(items) == 0 {
		return p.outbox.next()
	}
	p.collect()
	sent := p.commits.prepare(p.now, also)
	commit := p.commitFor(sent)
	p.transactions.Go(func() {
		err := p.c.parts.Transactor.Transact(p.ownerCtx, records, sent.session, commit)
		p.box.post(func() { p.transacted(items, sent, err) })
	})
	return p.outbox.next()
}

func (p *partition) transacted(items []transactionItem, sent sentCommit, err error) {
	switch {
	case err == nil:
		p.committed(sent, nil)
		for _, l := range items {
			p.produced(l.to, l.record, nil)
		}
		return
	case isCommitError(err):
		p.committed(sent, err)
	default:
		p.commits.abort(errors.Is(err, ErrUncertain))
	}
	refused := refusals(err)
	for i, l := range items {
		if why := refused[i]; why != nil {
			p.produced(l.to, l.record, why)
			continue
		}
		l.to.requeue(l.record)
		if len(refused) == 0 && !isCommitError(err) && p.ownerCtx.Err() == nil {
			p.outbox.backOff(l.to, err, p.now)
		}
	}
	if errors.Is(err, ErrFatal) {
		p.c.fail(fmt.Errorf("write failed records in a transaction: %w", err))
	}
}

// refusals returns the errors of individual records, by their index in the transaction.
func refusals(err error) map[int]error {
	first, ok := errors.AsType[*kafkaio.RecordError](err)
	if !ok {
		return nil
	}
	refused := map[int]error{first.Index: ProduceError(first.Err, false)}
	for _, r := range first.Others {
		refused[r.Index] = ProduceError(r.Err, false)
	}
	return refused
}

// isCommitError reports whether err concerns the offset commit rather than the records.
func isCommitError(err error) bool {
	return errors.Is(err, kafkaio.ErrFenced) || errors.Is(err, kafkaio.ErrGone) || errors.Is(err, kafkaio.ErrMetadataTooLarge)
}
