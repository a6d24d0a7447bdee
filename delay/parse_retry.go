package delay

import (
	"bytes"
	"math"
)

// readRetry reads what a failed record says of its failures. Everything refused
// here would pass on a source without a retry policy.
func (p *Parser) readRetry(rec *Record, f *fields, q *Request) *Refusal {
	if !f.ours && !p.rules.AcceptBare {
		if ref := f.past.bare(); ref != nil {
			return ref
		}
	}
	if ref := f.past.withoutPayload(rec); ref != nil {
		return ref
	}
	if ref := p.readAttempt(f, q); ref != nil {
		ref.FromRules = true
		return ref
	}
	if ref := p.readFirstFailure(f, q); ref != nil {
		ref.FromRules = true
		return ref
	}
	if f.group != nil && !legalNameBytes(f.group.Value) {
		return malformedHere(HeaderTargetGroup + " " + show(f.group.Value) + " cannot be part of a topic name")
	}
	return nil
}

// readAttempt gives the number of this retry: one more than the last one we
// forwarded, or as many as the consumer counted, whichever is more. So neither a
// consumer that merely copies headers nor one that does not count can go on for ever.
func (p *Parser) readAttempt(f *fields, q *Request) *Refusal {
	n := int64(1)
	if t := f.past.of(failures); t != nil {
		c, kind, ref := t.countAs(&p.numbers)
		if ref != nil {
			return ref
		}
		n = max(n, saturated(c, kind)-t.term.ahead)
	}
	if f.attempt != nil {
		a, ref := p.numbers.saturated(HeaderRetryAttempt, f.attempt.Value)
		if ref != nil {
			return ref
		}
		n = max(n, a+1)
	}
	q.Attempt = int32(min(n, math.MaxInt32))
	if q.Attempt > 1 && (f.attempt != nil || f.excused != nil) {
		e := readExcuses(f.excused, q.Attempt)
		q.Excused, q.Trial = e.n, e.last > 0
		q.Again = f.excused != nil || leniently(f.attempt.Value) > 0
	}
	return nil
}

// saturated reads a count that saturates.
func (n *numbers) saturated(name string, v []byte) (int64, *Refusal) {
	count, kind, ref := n.count(name, v)
	if ref != nil {
		return 0, ref
	}
	return saturated(count, kind), nil
}

// saturated bounds a count: one beyond 2^31-1 is a number all the same, above any limit,
// so it is not malformed.
func saturated(n int64, kind integerKind) int64 {
	if kind == overflow {
		return math.MaxInt32
	}
	return min(n, math.MaxInt32)
}

// readFirstFailure ignores a time that it cannot read: max_attempts still ends the retries.
func (p *Parser) readFirstFailure(f *fields, q *Request) *Refusal {
	t := f.past.of(firstFailure)
	if t == nil {
		return nil
	}
	at, kind, ref := t.timeAs(&p.numbers)
	switch {
	case ref == nil && kind == whole:
		q.FirstFailure = at
	case p.numbers.released:
		return malformed(t.term.name + " " + show(t.value) + " is no time")
	default:
		p.numbers.Reread = true
	}
	return nil
}

// inheritedAfter is how much older than its failure a timestamp must be to count as inherited, in ms.
// A consumer may read its clock twice for one record.
const inheritedAfter = 1000

// countFromFailure moves the base time to the failure, if the record kept the timestamp of the
// one that failed. A failure time beyond max_delay is taken for a mistake.
func (p *Parser) countFromFailure(rec *Record, f *fields, q *Request) {
	if rec.AppendTime || p.numbers.released || f.past.of(firstFailure) == nil {
		return
	}
	n := numbers{order: p.rules.Integers}
	failed := q.FirstFailure
	if last := &f.past.lastFailure; !bytes.Equal(last.value, f.past.of(firstFailure).value) {
		if at, kind, ref := last.timeAs(&n); ref == nil && kind == whole {
			failed = max(failed, at)
		}
	}
	if ahead := failed - rec.Timestamp; ahead > inheritedAfter && ahead <= p.maxDelay {
		q.Base, q.FromRules = failed, true
		p.numbers.Reread, p.numbers.FromFailure = true, true
	}
}

// readForeignDue takes the due time that another dialect names. On a source that knows no
// retries it would not count.
func (p *Parser) readForeignDue(t *telling, q *Request) *Refusal {
	due, kind, ref := t.timeAs(&p.numbers)
	if ref != nil {
		ref.FromRules = true
		return ref
	}
	q.FromRules = true
	return p.at(t.term.name, t.value, due, kind, q)
}
