package retry

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// action is what happens to a record after its handler failed.
type action uint8

const (
	retryQuickly action = iota // call the handler again after QuickPause
	retryInPlace               // call the handler again after the backoff, while the key's later records wait
	toRetryTopic
	toDLQ
)

const (
	// maxQuickFailures detects an outage. After this many records in a row have failed all their in-process attempts
	// (ConsumerOptions.QuickAttempts), further records get only one attempt.
	maxQuickFailures = 3
	// pauseShare and pauseCredit limit the pauses between attempts at a record when they block the whole partition,
	// as with a single worker. Such pauses may take 1/pauseShare of the elapsed time, in bursts of up to pauseCredit.
	pauseShare  = 5
	pauseCredit = 2 * time.Second
	// maxWaitInPlace limits a handler's delay under KeepOrder, where no scheduler applies max_delay and the key's later records wait.
	maxWaitInPlace = time.Hour
)

type decision struct {
	action action
	wait   time.Duration // for retryQuickly and retryInPlace
	reason delay.Reason  // for toDLQ
	why    string        // prefix for the error message in the dead letter
	rung   int           // for toRetryTopic: which retry topic to use, as an index in route.retries
}

// retrier decides what happens to a partition's failed records, and limits their in-process retries.
type retrier struct {
	opts    *ConsumerOptions
	backoff *Policy
	route   route

	quickFailures int           // records in a row that failed all of their QuickAttempts
	credit        time.Duration // remaining time budget for retry pauses that block the whole partition
	credited      time.Time     // when credit was last updated
}

// succeeded records a successful handler call. That re-enables in-process retries if repeated failures had disabled them.
func (r *retrier) succeeded() { r.quickFailures = 0 }

// decide chooses what happens to a failed record. pauseBlocks says that waiting for another attempt would delay other keys too.
func (r *retrier) decide(t *task, f *fault, now time.Time, pauseBlocks bool) decision {
	o := r.opts
	switch f.kind {
	case KindPermanent:
		return decision{action: toDLQ, reason: delay.ReasonNonRetryable}
	case KindUndecodable:
		return decision{action: toDLQ, reason: delay.ReasonDeserializeFailed}
	case KindTemporary:
	}
	switch quick := r.suitsQuickRetry(t, f, now); {
	case quick && t.calls < o.QuickAttempts && r.quickFailures < maxQuickFailures && (!pauseBlocks || r.affordPause(o.QuickPause, now)):
		return decision{action: retryQuickly, wait: o.QuickPause}
	case quick && t.calls == o.QuickAttempts && t.calls > 1:
		r.quickFailures++
	}
	past := r.failure(f, now).Attempt(t.rec)
	switch {
	case o.KeepOrder:
		return r.decideInPlace(t, f, past, now.UnixMilli())
	case !r.route.ladder:
		return decision{action: toRetryTopic}
	case int(past) > len(r.route.retries):
		return decision{action: toDLQ, reason: delay.ReasonMaxRetryExceeded, why: "the last rung of the ladder has been tried"}
	}
	return decision{action: toRetryTopic, rung: int(past) - 1}
}

// suitsQuickRetry reports whether a failure may be retried after QuickPause. It may not if the call timed out, if the
// handler said when to retry, or if the record would have expired by then.
func (r *retrier) suitsQuickRetry(t *task, f *fault, now time.Time) bool {
	if f.late || f.retryAfter > 0 {
		return false
	}
	return t.rounds == 0 && whyTooLate(t.rec, now.Add(r.opts.QuickPause)) == ""
}

// affordPause deducts a pause between in-process attempts from the time budget for such pauses, if the budget covers it.
func (r *retrier) affordPause(pause time.Duration, now time.Time) bool {
	r.credit = min(r.credit+now.Sub(r.credited)/pauseShare, max(pauseCredit, pause))
	r.credited = now
	if r.credit < pause {
		return false
	}
	r.credit -= pause
	return true
}

// decideInPlace chooses between another retry in this process and the DLQ, when KeepOrder is set. The attempt number is
// the one from the record's headers (the argument past) plus the retries already made in this process.
func (r *retrier) decideInPlace(t *task, f *fault, past int32, now int64) decision {
	if t.first == 0 {
		t.first = now
	}
	wait, refusal := r.backoff.Next(past+t.rounds, delay.RetryIdentity(t.rec), now, t.first)
	if refusal != "" {
		return decision{action: toDLQ, reason: delay.ReasonMaxRetryExceeded, why: refusal}
	}
	if f.retryAfter > 0 {
		wait = min(f.retryAfter, max(maxWaitInPlace, wait))
	}
	if why := whyTooLate(t.rec, time.UnixMilli(now).Add(wait)); why != "" {
		return decision{action: toDLQ, reason: delay.ReasonExpired, why: why}
	}
	return decision{action: retryInPlace, wait: wait}
}

// whyTooLate returns why a record may not be retried at the given time, or "" if its deadline allows that.
func whyTooLate(rec *delay.Record, at time.Time) string {
	deadline, ok := delay.DeadlineOf(rec)
	if !ok || !at.After(deadline) {
		return ""
	}
	q := delay.Request{Due: at.UnixMilli(), Expires: deadline.UnixMilli()}
	return q.Expired().Detail
}

// failure converts a failed handler call to the error details for the headers of the retry or dead letter.
func (r *retrier) failure(f *fault, now time.Time) *delay.Failure {
	return &delay.Failure{
		Class: f.class, Message: f.message, Stack: f.stack,
		At: now.UnixMilli(), Group: r.route.group, Topic: r.route.business, RetryAfter: f.retryAfter,
	}
}

// failedRecord prepares a record for the retry or dead-letter topic that retrier.decide has chosen.
func (r *retrier) failedRecord(t *task, f *fault, s decision, now time.Time) *failedRecord {
	x := &failedRecord{task: t, why: *r.failure(f, now), reason: s.reason, topic: r.route.dlq, dialect: r.route.dialect}
	if s.action == toRetryTopic {
		x.topic = r.route.retries[s.rung]
		x.snooze = f.snooze
	}
	if s.why != "" {
		x.why.Message = s.why + "; " + x.why.Message
	}
	x.why.Earlier = t.rounds
	x.why.Since = t.first
	return x
}

const (
	// snoozeClass is the error class of the dead letter for a snooze that is impossible.
	snoozeClass = "snooze"
	// maxSnoozeInPlace is the scheduler's default max_delay. It applies under KeepOrder, where no scheduler sees the snooze.
	maxSnoozeInPlace = 90 * 24 * time.Hour
)

// Snooze returns an error that brings the handler's record back to this group after d, or after a second if d is less.
// It is no failure: it uses no attempt, and Rules do not see it. delay.Snoozes says how often a record has been snoozed.
//
// The result may be wrapped. Joined with another error, or marked by Permanent or Undecodable, it is a failure.
//
// The record is dead-lettered if d is above max_delay or passes its deadline, or if its first failure is older than max_age.
// With KeepOrder, the record and its key wait in this process, for at most 90 days. A restart or a move of the partition
// ends that wait early.
func Snooze(d time.Duration) error { return &snoozeError{wait: max(d, delay.MinSnooze)} }

type snoozeError struct{ wait time.Duration }

// Error implements error.
func (e *snoozeError) Error() string { return "a snooze of " + e.wait.String() }

// snoozeOf returns the wait that err asks for, or 0 if any part of it is a failure. Joined snoozes give their longest.
func snoozeOf(err error) time.Duration {
	var longest time.Duration
	switch e := err.(type) { //nolint:errorlint // errors.As would not see the other parts
	case *snoozeError:
		return e.wait
	case *failure:
		if e.kind == KindTemporary {
			return snoozeOf(e.err)
		}
	case interface{ Unwrap() error }:
		return snoozeOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			wait := snoozeOf(part)
			if wait == 0 {
				return 0
			}
			longest = max(longest, wait)
		}
	}
	return longest
}

// handlerSnoozed puts a queue's first record off, in this process or through a retry topic.
func (p *partition) handlerSnoozed(q *keyQueue, t *task, f *fault, now time.Time) {
	s := p.retrier.decideSnooze(t, f, now)
	if s.action == toDLQ {
		p.log.Warn("the record cannot be snoozed, and goes to the dead-letter topic", zap.Int64("offset", t.offset), zap.String("why", s.why))
	} else {
		p.log.Debug("the handler snoozed the record", zap.Int64("offset", t.offset), zap.Duration("wait", f.snooze))
	}
	if s.action != retryInPlace {
		p.moveToOutbox(q, p.retrier.failedRecord(t, f, s, now))
		return
	}
	p.metrics.snoozed.Inc()
	p.queues.setBlocked(q, true)
	t.rec = withAnotherSnooze(t.rec)
	p.queues.sleep(q, now.Add(s.wait))
}

// decideSnooze chooses where a snoozed record waits. Under KeepOrder, it applies the limits that the scheduler would.
func (r *retrier) decideSnooze(t *task, f *fault, now time.Time) decision {
	failures := r.failure(f, now).Attempt(t.rec) - 1 + t.rounds
	if !r.opts.KeepOrder {
		rung := min(max(int(failures), 1), len(r.route.retries)) - 1
		return decision{action: toRetryTopic, rung: rung}
	}
	if f.snooze > maxSnoozeInPlace {
		return decision{action: toDLQ, reason: delay.ReasonDelayOutOfRange, why: "the wait is above max_delay " + maxSnoozeInPlace.String()}
	}
	if t.first != 0 {
		if _, why := r.backoff.Next(failures, 0, now.UnixMilli(), t.first); why != "" {
			return decision{action: toDLQ, reason: delay.ReasonMaxRetryExceeded, why: why}
		}
	}
	if why := whyTooLate(t.rec, now.Add(f.snooze)); why != "" {
		return decision{action: toDLQ, reason: delay.ReasonExpired, why: why}
	}
	return decision{action: retryInPlace, wait: f.snooze}
}

// withOwnSnoozes returns rec without a retry-snoozes header that it has copied from another record, so that a handler
// does not give up early. That is so if a retry of rec would drop the header.
func (r *retrier) withOwnSnoozes(rec *delay.Record) *delay.Record {
	if delay.Snoozes(rec) == 0 {
		return rec
	}
	failure := delay.Failure{Topic: r.route.business}
	if delay.Find(failure.Retry(rec, "").Headers, delay.HeaderRetrySnoozes) != nil {
		return rec
	}
	own := *rec
	own.Headers = withoutHeader(rec.Headers, delay.HeaderRetrySnoozes)
	return &own
}

// withAnotherSnooze returns rec with a higher retry-snoozes header, so that delay.Snoozes also counts snoozes in this process.
func withAnotherSnooze(rec *delay.Record) *delay.Record {
	n := min(int64(delay.Snoozes(rec))+1, math.MaxInt32)
	raised := *rec
	raised.Headers = append(withoutHeader(rec.Headers, delay.HeaderRetrySnoozes),
		delay.Header{Key: []byte(delay.HeaderRetrySnoozes), Value: strconv.AppendInt(nil, n, 10)})
	return &raised
}

func withoutHeader(headers []delay.Header, name string) []delay.Header {
	return slices.DeleteFunc(slices.Clone(headers), func(h delay.Header) bool { return string(h.Key) == name })
}

const (
	// firstPause and lastPause are the shortest and longest backoff after a failed write to a topic. A shorter
	// backoff would be useless: after a failure, the producer rejects writes to that topic for as long as firstPause.
	firstPause = time.Second
	lastPause  = 30 * time.Second
)

// trimmedMessage is the length to which the error message is cut when a topic rejects a record as too large.
const trimmedMessage = 256

// form says how much of a failed record is written. Each time a topic rejects the record as too large, less is written.
type form uint8

const (
	whole   form = iota
	trimmed      // without the stack trace, and with a short error message
	pointer      // a dead letter that carries only the record's position
)

// failedRecord is a record that waits to be written to a retry or dead-letter topic.
type failedRecord struct {
	task    *task
	why     delay.Failure
	reason  delay.Reason  // the dead-letter reason; empty for a retry or a snooze
	snooze  time.Duration // the wait of a snooze; 0 for a retry
	topic   string
	form    form
	dialect delay.Dialect
}

func (x *failedRecord) isSnooze() bool { return x.reason == "" && x.snooze > 0 }

func (x *failedRecord) outgoing() delay.Outgoing {
	why := x.why
	if x.form != whole {
		why.Stack = ""
		why.Message = strings.ToValidUTF8(why.Message[:min(len(why.Message), trimmedMessage)], "")
	}
	var out delay.Outgoing
	switch {
	case x.isSnooze():
		out = why.Snooze(x.task.rec, x.topic, x.snooze)
		if x.form != whole {
			out.Headers = withoutHeader(out.Headers, delay.HeaderErrorStack)
		}
	case x.reason == "":
		out = why.Retry(x.task.rec, x.topic)
	case x.form == pointer:
		return why.Pointer(x.task.rec, x.topic, x.reason)
	default:
		out = why.DeadLetter(x.task.rec, x.topic, x.reason)
	}
	out.Headers = x.dialect.Annotate(out.Headers)
	return out
}

// destination is the queue and backoff state for one retry or dead-letter topic.
type destination struct {
	topic     string
	waiting   []*failedRecord
	inFlight  int
	failed    int // consecutive failed writes
	notBefore time.Time
	logged    bool
}

// sendable returns how many waiting records may be sent now: all, or at most one while the topic is
// failing.
func (w *destination) sendable(now time.Time) int {
	switch {
	case w.failed == 0:
		return len(w.waiting)
	case w.inFlight > 0 || now.Before(w.notBefore):
		return 0
	}
	return min(1, len(w.waiting))
}

// outbox holds a partition's failed records until their retry or dead-letter topic has acknowledged
// them.
type outbox struct {
	dlq     string // the dead-letter topic
	log     *zap.Logger
	metrics *partitionMetrics

	byTopic map[string]*destination
	count   int // records waiting or in flight
}

func (b *outbox) add(x *failedRecord) {
	b.count++
	b.destination(x.topic).waiting = append(b.destination(x.topic).waiting, x)
}

func (b *outbox) destination(topic string) *destination {
	w := b.byTopic[topic]
	if w == nil {
		w = &destination{topic: topic}
		b.byTopic[topic] = w
	}
	return w
}

// busy reports whether any record is in flight or may be sent now.
func (b *outbox) busy(now time.Time) bool {
	for _, w := range b.byTopic {
		if w.inFlight > 0 || w.sendable(now) > 0 {
			return true
		}
	}
	return false
}

// next returns the earliest time at which a failing topic is tried again, or zero.
func (b *outbox) next() (next time.Time) {
	for _, w := range b.byTopic {
		if w.failed > 0 && w.inFlight == 0 && len(w.waiting) > 0 && (next.IsZero() || w.notBefore.Before(next)) {
			next = w.notBefore
		}
	}
	return next
}

// take dequeues up to limit records that may be sent now, and counts them as in flight.
func (w *destination) take(now time.Time, limit int) []*failedRecord {
	n := min(w.sendable(now), limit)
	taken := w.waiting[:n:n]
	w.waiting = w.waiting[n:]
	w.inFlight += n
	return taken
}

func (w *destination) requeue(x *failedRecord) {
	w.inFlight--
	w.waiting = append(w.waiting, x)
}

// written removes a record that its topic has acknowledged, and ends that topic's backoff.
func (b *outbox) written(w *destination, x *failedRecord) {
	w.inFlight--
	b.count--
	switch {
	case x.isSnooze():
		b.metrics.snoozed.Inc()
	case x.reason == "":
		b.metrics.retried.Inc()
	default:
		b.metrics.deadLettered.Inc()
	}
	if w.logged {
		b.log.Info("the topic accepts records again", zap.String("to", w.topic), zap.Int("waiting", len(w.waiting)))
	}
	w.failed = 0
	w.logged = false
}

// backOff pauses writes to a topic after an error, for longer each time.
func (b *outbox) backOff(w *destination, err error, now time.Time) {
	if w.failed > 0 && now.Before(w.notBefore) {
		return // Already backing off: several records in flight failed together.
	}
	w.notBefore = now.Add(wait.Backoff(firstPause, lastPause, w.failed))
	w.failed++
	if !w.logged {
		w.logged = true
		b.log.Warn("cannot write failed records; others are handled until MaxWaiting is reached",
			zap.String("to", w.topic), zap.Int("waiting", len(w.waiting)), zap.Error(err))
	}
}

// shrink requeues a permanently rejected record in a form that is more likely to be accepted. An oversized
// record first loses its stack trace. A retry that is still rejected becomes a dead letter. A dead letter
// that is still too large is reduced to the record's position, without the value.
func (b *outbox) shrink(w *destination, x *failedRecord, err error, now time.Time) {
	w.inFlight--
	large := errors.Is(err, ErrTooLarge)
	switch {
	case large && x.form == whole:
		x.form = trimmed
	case x.reason == "":
		x.reason = delay.ReasonTargetRefused
		if large {
			x.reason = delay.ReasonRecordTooLarge
		}
		x.why.Message = fmt.Sprintf("%s does not take it (%v); it failed with: %s", w.topic, err, x.why.Message)
		x.topic = b.dlq
	case large && x.form != pointer:
		x.form = pointer
	default:
		// The dead-letter topic is compacted, validates records or has a tiny size limit. Keep trying until an
		// operator fixes it.
		w.waiting = append(w.waiting, x)
		b.backOff(w, err, now)
		return
	}
	to := b.destination(x.topic)
	to.waiting = append(to.waiting, x)
}
