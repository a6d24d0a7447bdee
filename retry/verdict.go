package retry

import (
	"time"

	"delay-scheduler/delay"
)

// course is what follows from a failure.
type course uint8

const (
	tryAgain course = iota // here and soon
	tryLater               // here, after an interval; its key waits
	handBack               // to a retry topic
	bury                   // to the dead-letter topic
)

const (
	// vainMost is after how many records in a row that failed all their quick attempts the
	// next ones get one each.
	vainMost = 3
	// Where records are handled one after the other, or most have the key of one that fails,
	// a pause between attempts holds up all of the partition: pauses take one part in
	// pauseShare of its time, with so much credit for when they come together.
	pauseShare  = 5
	pauseCredit = 2 * time.Second
)

// sentence is a course with what it needs.
type sentence struct {
	course course
	wait   time.Duration // before tryAgain and tryLater
	reason delay.Reason  // of bury
	why    string        // what is added to the message of the failure
	rung   int           // of the ladder, for handBack
}

// judge decides what follows from a failure. It is the only place that does.
func (p *partition) judge(t *task, f *fault) sentence {
	o := &p.c.opts
	switch f.kind {
	case KindPermanent:
		return sentence{course: bury, reason: delay.ReasonNonRetryable}
	case KindUndecodable:
		return sentence{course: bury, reason: delay.ReasonDeserializeFailed}
	case KindTemporary:
	}
	// A call that has used up its time was long enough.
	switch quick := t.rounds == 0 && !f.late; {
	case quick && t.calls < o.QuickAttempts && p.vain < vainMost && p.affords(o.QuickPause):
		return sentence{course: tryAgain, wait: o.QuickPause}
	case quick && t.calls == o.QuickAttempts && t.calls > 1:
		p.vain++
	}
	past := p.failure(f).Attempt(t.rec)
	switch {
	case o.KeepOrder:
		return p.inPlace(t, past)
	case !p.route.ladder:
		return sentence{course: handBack}
	case int(past) > len(p.route.retries):
		return sentence{course: bury, reason: delay.ReasonMaxRetryExceeded, why: "the last rung of the ladder has been tried"}
	}
	return sentence{course: handBack, rung: int(past) - 1}
}

// affords says whether the others may be made to wait for so long.
func (p *partition) affords(pause time.Duration) bool {
	if !p.lines.single && !p.starved {
		return true // only the records of its key wait
	}
	p.credit = min(p.credit+p.now.Sub(p.credited)/pauseShare, max(pauseCredit, pause))
	p.credited = p.now
	if p.credit < pause {
		return false
	}
	p.credit -= pause
	return true
}

// inPlace asks the policy as the scheduler would, with the rounds here as attempts.
func (p *partition) inPlace(t *task, past int32) sentence {
	now := p.now.UnixMilli()
	if t.first == 0 {
		t.first = now
	}
	wait, refusal := p.c.backoff.Next(past+t.rounds, delay.RetryIdentity(t.rec), now, t.first)
	if refusal != "" {
		return sentence{course: bury, reason: delay.ReasonMaxRetryExceeded, why: refusal}
	}
	return sentence{course: tryLater, wait: wait}
}

// failed carries out what follows from a failure of the first record of a line.
func (p *partition) failed(at *line, t *task, f *fault) {
	if p.life.Err() != nil {
		// We took the handler's context away: that is neither a failure nor a success.
		p.lines.free(at)
		return
	}
	p.metrics.failures[f.cause].Inc()
	t.calls++
	s := p.judge(t, f)
	switch s.course {
	case tryAgain:
		p.lines.sleep(at, p.now.Add(s.wait))
	case tryLater:
		t.rounds++
		p.hold(at, true)
		p.lines.sleep(at, p.now.Add(s.wait))
	case handBack, bury:
		p.hold(at, false)
		p.lines.done(at, 1)
		p.lines.free(at)
		p.keep(t)
		p.outbox.add(p.parcel(t, f, s))
	}
}

// failure is what is said of a fault in the record's headers.
func (p *partition) failure(f *fault) *delay.Failure {
	return &delay.Failure{
		Class: f.class, Message: f.message, Stack: f.stack,
		At: p.now.UnixMilli(), Group: p.route.group, Topic: p.route.business,
	}
}
