package delay

import (
	"bytes"
	"math"
	"slices"
	"time"

	"delay-scheduler/delay/internal/dialect"
)

// The headers that request a delay. Names are case-sensitive: Delay-Ms is ignored.
const (
	HeaderTargetTopic   = "target-topic"
	HeaderDelayMS       = "delay-ms"
	HeaderNextRetryTime = "next-retry-time"
	HeaderDeliverAt     = "deliver-at"
	HeaderOriginTime    = "origin-time"
)

// The headers that a forwarded record gets.
const (
	HeaderDelayID      = "delay-id"
	HeaderDelayDue     = "delay-due"
	HeaderDelayHops    = "delay-hops"
	HeaderRetryAttempt = "retry-attempt"
	HeaderRetryExcused = "retry-excused"
)

// The headers that a consumer writes on a record that failed.
const (
	HeaderRetryCount        = "retry-count"
	HeaderLastErrorClass    = "last-error-class"
	HeaderLastErrorMsg      = "last-error-msg"
	HeaderErrorStack        = "error-stack"
	HeaderInitialOffset     = "initial-offset"
	HeaderOriginalTopic     = "original-topic"
	HeaderOriginalPartition = "original-partition"
	HeaderOriginalOffset    = "original-offset"
	HeaderOriginalTimestamp = "original-timestamp"
	HeaderPreviousTopic     = "previous-topic"
	HeaderFirstFailureTime  = "first-failure-time"
	HeaderTargetGroup       = "target-group"
)

// The headers of a dead letter. HeaderDLQPointer marks the substitute for a record that was too large
// for the dead-letter topic. Its value is that record's topic/partition/offset.
const (
	HeaderDLQReason  = "dlq-reason"
	HeaderDLQDetail  = "dlq-detail"
	HeaderDLQTime    = "dlq-time"
	HeaderDLQPointer = "dlq-pointer"
)

// The headers of a replayed record. They are kept if it is dead-lettered again.
const (
	HeaderReplayCount  = "replay-count"
	HeaderReplayedFrom = "replayed-from" // topic/partition/offset in the dead-letter topic
	HeaderReplayTime   = "replay-time"
)

// Request is the parsed scheduling headers of a record.
type Request struct {
	// Due is the due time in epoch ms; a past time means now. HasDue is false if a record on a retry source has
	// no due time yet. The caller then sets one from the retry policy, with Parser.After.
	Due    int64
	HasDue bool
	// Base is the time that delays count from, in epoch ms.
	Base   int64
	Target string
	// Attempt is the number of this retry, or 0 if the source is not a retry topic. It counts against the retry limit even if the
	// record's headers give their own due time.
	Attempt int32
	// Snoozed is set if the consumer has put the record off without failing. Attempt is then that of its last delivery, which may be 0.
	Snoozed bool
	// Excused is the number of earlier attempts that do not count against the retry limit, because the
	// target's circuit breaker was open (see Message.Excuse).
	Excused int32
	// Again is set if the record's last delivery was a retry, not a snooze, and it has come back. Trial is set if that
	// retry was sent to test the target while its circuit breaker was open.
	Again, Trial bool
	// FirstFailure is when the record first failed, in epoch ms, or 0 if unknown.
	FirstFailure int64
	// Hops is the delay-hops value for the forwarded record, or 0 if it gets no such header.
	Hops int32
	// FromRules is set if the due time or target depends on the configuration.
	FromRules bool
	// Conflict is set if the record's headers disagree about its original topic. Such a record is dead-lettered at its due time. Due
	// and Target are still set: a stored commit may say, by due time and target, that the record was sent.
	// The scheduler also sets it for a pending record that changed rules refuse.
	Conflict *Refusal
	// Named is set if the record has a valid delay-name, even if the record is invalid for another reason.
	Named bool
	// Expires is the time after which the record may not be sent, in epoch ms, or 0. It is the delay-expires-at header
	// or, for a retry, the delay-deadline header if that is earlier. ExpiresFromDelivery is set in the second case.
	Expires             int64
	ExpiresFromDelivery bool
}

// Parser reads the records of one partition. It is not for concurrent use.
type Parser struct {
	topic         string
	rules         *Rules
	maxDelay      int64 // ms
	fixedDelay    int64 // ms
	defaultTarget string
	targets       targets
	history       history // failure history of the current record
	numbers       numbers // number parser for the current record
	released      *Parser
	lenient       *Parser
	nullsFrom     int64 // null headers count as absent from this offset on; see KeepNullsBelow
	strictFrom    int64 // an ambiguous delay is refused from this offset on; see StrictFrom
	// untrusted is set if the current record's delay-carry header may be forged, because it says that the original is newer than
	// this copy. max_delay is then also measured from copiedAt, the current record's own timestamp.
	untrusted bool
	copiedAt  int64
}

// NewParser returns a Parser for one partition of topic.
func NewParser(topic string, r *Rules) *Parser {
	p := &Parser{
		topic:      topic,
		rules:      r,
		maxDelay:   r.MaxDelay.Milliseconds(),
		fixedDelay: ceilMilliseconds(r.delayOf(topic)),
		targets:    targets{rules: r},
	}
	if base, ok := r.baseName(topic); ok {
		p.defaultTarget = base
	}
	return p
}

// Parse returns a record's due time and target, or why the record must be dead-lettered. A copy with a delay-carry header
// is parsed like its original. If a record has several defects, one that no configuration would accept is reported first.
func (p *Parser) Parse(rec *Record) (q Request, ref *Refusal) {
	var f fields
	p.numbers = numbers{order: p.rules.Integers, released: p.numbers.released, keepsNulls: p.KeepsNulls(rec)}
	p.untrusted = false
	f.collect(rec.Headers, p.numbers.keepsNulls)
	if f.lifecycle.none() {
		ref = p.parse(rec, &f, &q)
	} else if c, ok := copyIn(rec); ok {
		q, ref = p.parseCopy(rec, c)
	} else {
		q, ref = p.parseLifecycle(rec, &f)
	}
	if ref != nil {
		p.addHint(ref, rec, &f)
	} else if p.numbers.binary {
		if ref := p.checkByteOrder(rec); ref != nil {
			return Request{Named: q.Named}, ref
		}
	}
	return q, ref
}

func (p *Parser) parseCopy(rec *Record, c Copy) (Request, *Refusal) {
	p.untrusted = c.Timestamp-carrySkew > rec.Timestamp
	p.copiedAt = rec.Timestamp
	first := c.firstOf(rec)
	var f fields
	f.collect(first.Headers, p.numbers.keepsNulls)
	q, ref := p.parseLifecycle(&first, &f)
	if ref == nil && q.HasDue {
		if ref := p.checkCopyDue(q.Due); ref != nil {
			return Request{Named: q.Named}, ref
		}
	}
	return q, ref
}

// checkCopyDue refuses a record that would bypass max_delay by means of a forged future timestamp in its delay-carry header.
func (p *Parser) checkCopyDue(due int64) *Refusal {
	if !p.untrusted || due-p.maxDelay <= p.copiedAt {
		return nil
	}
	return outOfRange(HeaderDelayCarry + " has a timestamp in the future: the due time " + decimal(due) +
		" is more than max_delay " + p.rules.MaxDelay.String() + " after the record's timestamp " + decimal(p.copiedAt))
}

func (p *Parser) parseLifecycle(rec *Record, f *fields) (Request, *Refusal) {
	named, expires, ref := f.lifecycle.read(rec, p.rules.Integers)
	if ref != nil {
		return Request{Named: named}, ref
	}
	var q Request
	ref = p.parse(rec, f, &q)
	q.Named = named
	if expires > 0 && (q.Expires == 0 || expires <= q.Expires) {
		q.Expires = expires
		q.ExpiresFromDelivery = false
	}
	return q, ref
}

// parse fills the empty request q, and leaves it empty if it refuses the record. Returning a Request would copy it at each call.
func (p *Parser) parse(rec *Record, f *fields, q *Request) *Refusal {
	ref := p.request(rec, f, q)
	if ref != nil {
		*q = Request{}
	}
	switch {
	case !p.numbers.binary:
	case ref == nil:
		q.FromRules = true
	default:
		ref.FromRules = true
		if p.numbers.Swapped != "" {
			ref.Detail = oneLine(ref.Detail+"; "+p.numbers.SwappedHint(), maxDetail)
		}
	}
	return ref
}

func (p *Parser) request(rec *Record, f *fields, q *Request) *Refusal {
	if rec.Timestamp < 0 {
		return malformed("the record has no timestamp")
	}
	times, ref := readTimes(f, &p.numbers)
	if ref != nil {
		return ref
	}
	if p.rules.Retry {
		p.history.readAs(rec.Headers, &p.numbers)
		f.history = &p.history.History
		if ref := p.readRetry(rec, f, q); ref != nil {
			return ref
		}
	}
	if ref := p.readBase(rec, f, &times, q); ref != nil {
		return ref
	}
	if ref := p.readDue(rec, f, &times, q); ref != nil {
		return ref
	}
	if ref := p.readTarget(f, q); ref != nil {
		if f.target == nil {
			ref.Detail += nearMiss(rec.Headers, HeaderTargetTopic)
		}
		return ref
	}
	if f.target == nil {
		if why := p.rules.conflict(f.history, rec.Topic); why != "" {
			q.Conflict = malformedHere(why + conflictAdvice)
		}
	}
	if f.deadline != nil && p.rules.Retry {
		q.followDeadline(rec, f.history)
	}
	return nil
}

// After sets q.Due to q.Base plus interval, rounded up to a millisecond so that the record is never early.
func (p *Parser) After(q *Request, interval time.Duration) *Refusal {
	ms := ceilMilliseconds(interval)
	switch {
	case ms < 0:
		ms = 0
	case ms > p.maxDelay:
		return outOfRange("the retry interval " + interval.String() + " is above max_delay " + p.rules.MaxDelay.String())
	case q.Base > math.MaxInt64-ms:
		return outOfRange("the retry interval " + interval.String() + " after " + decimal(q.Base) + " overflows")
	}
	if ref := p.checkCopyDue(q.Base + ms); ref != nil {
		return ref
	}
	q.Due = q.Base + ms
	q.HasDue = true
	q.FromRules = true
	return nil
}

// fields holds the headers of a record that the parser reads. The last header of each name is used, and a missing one is nil.
type fields struct {
	excused, deadline, snooze            *Header
	target, delay, next, deliver, origin *Header
	hops, count, attempt, firstFailure   *Header
	group, originalTopic                 *Header
	lifecycle                            lifecycleFields
	native                               bool             // the record has one of the scheduler's own scheduling or failure headers
	history                              *dialect.History // nil unless this is a retry source
}

func (f *fields) collect(headers []Header, keepsNulls bool) {
	for i := range headers {
		h := &headers[i]
		if h.Value == nil && !keepsNulls {
			continue
		}
		switch string(h.Key) {
		case HeaderTargetTopic:
			f.target = h
		case HeaderDelayMS:
			f.delay = h
		case HeaderNextRetryTime:
			f.next = h
		case HeaderDeliverAt:
			f.deliver = h
		case HeaderOriginTime:
			f.origin = h
		case HeaderRetryCount:
			f.count = h
		case HeaderRetryAttempt:
			f.attempt = h
		case HeaderFirstFailureTime:
			f.firstFailure = h
		case HeaderTargetGroup:
			f.group = h
		case HeaderOriginalTopic:
			f.originalTopic = h
		case HeaderDelayHops:
			f.hops = h
			continue // delay-hops neither requests a delay nor reports a failure, so it does not set f.native
		case HeaderRetryExcused:
			f.excused = h
			continue // The scheduler adds this header, so it does not show that a producer asked for a delay or retry.
		case HeaderRetrySnooze:
			if h.Value != nil { // No reading takes a null for an empty value here, so HasNull must not report it.
				f.snooze = h
			}
			continue // A snooze also has a due time header, which sets f.native.
		case HeaderDelayDeadline:
			f.deadline = h
			continue // The scheduler adds this header, so it does not show that a producer asked for a delay or retry.
		case HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack, HeaderInitialOffset,
			HeaderOriginalPartition, HeaderOriginalOffset, HeaderPreviousTopic:
		default:
			f.lifecycle.take(h)
			continue
		}
		f.native = true
	}
}

// times holds the parsed next-retry-time, deliver-at and delay-ms headers.
type times struct {
	next, deliver, delay         int64
	nextKind, deliverKind, dKind integerKind
}

// readTimes parses next-retry-time, deliver-at and delay-ms. Any malformed one refuses the record, even if it is not used.
func readTimes(f *fields, n *numbers) (t times, ref *Refusal) {
	if f.next != nil {
		if t.next, t.nextKind, ref = n.time(HeaderNextRetryTime, f.next.Value); ref != nil {
			return t, ref
		}
	}
	if f.deliver != nil {
		if t.deliver, t.deliverKind, ref = n.time(HeaderDeliverAt, f.deliver.Value); ref != nil {
			return t, ref
		}
	}
	if f.delay != nil {
		if t.delay, t.dKind, ref = n.delay(HeaderDelayMS, f.delay.Value); ref != nil {
			return t, ref
		}
	}
	return t, nil
}

func (t *times) absolute() bool { return t.nextKind != absent || t.deliverKind != absent }

// readBase sets q.Base, the time from which the record's delay is measured.
func (p *Parser) readBase(rec *Record, f *fields, t *times, q *Request) *Refusal {
	q.Base = rec.Timestamp
	if !p.rules.OriginTime {
		p.countFromFailure(rec, f, q)
		return nil
	}
	if f.origin == nil {
		if t.absolute() {
			return nil // an absolute due time does not need the origin-time header
		}
		return malformedHere("the source counts delays from " + HeaderOriginTime + ", which the record does not have" +
			nearMiss(rec.Headers, HeaderOriginTime))
	}
	at, kind, ref := p.numbers.time(HeaderOriginTime, f.origin.Value)
	if ref != nil {
		ref.FromRules = true
		return ref
	}
	if kind == overflow {
		return outOfRange(HeaderOriginTime + " " + show(f.origin.Value) + " is beyond 2^63-1")
	}
	q.Base = at
	return nil
}

// readDue sets the due time from the first of these that exists: next-retry-time, deliver-at, delay-ms, Spring Kafka's
// due time header, or the source's fixed delay. Without any, a retry is left to the retry policy (q.HasDue is false).
func (p *Parser) readDue(rec *Record, f *fields, t *times, q *Request) *Refusal {
	q.HasDue = true
	switch {
	case t.nextKind != absent:
		return p.at(HeaderNextRetryTime, f.next.Value, t.next, t.nextKind, q)
	case t.deliverKind != absent:
		return p.at(HeaderDeliverAt, f.deliver.Value, t.deliver, t.deliverKind, q)
	case t.dKind != absent:
		q.FromRules = p.rules.OriginTime || f.origin != nil
		return p.after(HeaderDelayMS, f.delay.Value, t.delay, t.dKind, q)
	case f.history.Get(dialect.NextDue) != nil:
		return p.readForeignDue(f.history.Get(dialect.NextDue), q)
	case p.rules.HasDelay:
		q.FromRules = true
		return p.after("the source's delay", nil, p.fixedDelay, whole, q)
	case p.rules.Retry:
		q.HasDue = false
		q.FromRules = true
		return nil
	}
	return malformedHere("none of " + HeaderNextRetryTime + ", " + HeaderDeliverAt + ", " + HeaderDelayMS +
		", and the source has no delay of its own" + nearMiss(rec.Headers, HeaderNextRetryTime, HeaderDeliverAt, HeaderDelayMS))
}

// at sets q.Due from a header with an absolute due time, or refuses a time beyond max_delay. Subtracting q.Base
// from due cannot overflow, because neither is negative.
func (p *Parser) at(name string, v []byte, due int64, kind integerKind, q *Request) *Refusal {
	if kind == overflow {
		return outOfRange(name + " " + show(v) + " is beyond 2^63-1")
	}
	if due-q.Base > p.maxDelay {
		return outOfRange(name + " " + decimal(due) + " is " + decimal(due-q.Base) + " ms after the base time " +
			decimal(q.Base) + ", above max_delay " + p.rules.MaxDelay.String())
	}
	q.Due = due
	p.numbers.Absolute = true
	return nil
}

// after validates a delay in ms and sets q.Due from it.
func (p *Parser) after(name string, v []byte, ms int64, kind integerKind, q *Request) *Refusal {
	switch {
	case kind == overflow:
		return outOfRange(name + " " + show(v) + " is beyond 2^63-1")
	case ms > p.maxDelay:
		return outOfRange(name + " " + decimal(ms) + " is above max_delay " + p.rules.MaxDelay.String())
	case q.Base > math.MaxInt64-ms:
		return outOfRange(name + " " + decimal(ms) + " after the base time " + decimal(q.Base) + " overflows")
	}
	q.Due = q.Base + ms
	return nil
}

func ceilMilliseconds(d time.Duration) int64 {
	ms := int64(d / time.Millisecond)
	if d%time.Millisecond > 0 {
		ms++
	}
	return ms
}

// OfOtherFramework reports whether a record is a retry of Spring Kafka or SmallRye, and r.Dialect does not name that framework.
func (r *Rules) OfOtherFramework(headers []Header) bool {
	return slices.ContainsFunc(headers, func(h Header) bool {
		switch string(h.Key) {
		case dialect.SpringAttempts:
			return h.Value != nil && r.Dialect != SpringKafka
		case dialect.SmallRyeCount:
			return h.Value != nil && r.Dialect != SmallRye
		}
		return false
	})
}

// MeantForUs reports whether a record's headers show that it was written for the scheduler. It is used for topics that match a
// source only by a pattern. Headers such as delay-id do not count, because consumers copy them from delivered records.
//
// The result is false if the record has a Spring Kafka or SmallRye retry counter. Those frameworks consume their own retry topics,
// so each record would be retried twice.
func (r *Rules) MeantForUs(headers []Header) bool {
	ours := r.AcceptBare || r.HasDelay
	for i := range headers {
		if headers[i].Value == nil {
			continue
		}
		switch string(headers[i].Key) {
		case dialect.SpringAttempts, dialect.SmallRyeCount:
			return false
		case HeaderTargetTopic, HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt, HeaderDelayName, HeaderDelayCancel,
			HeaderRetryCount, HeaderFirstFailureTime, HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack, HeaderTargetGroup,
			HeaderInitialOffset, HeaderOriginalTopic, HeaderOriginalPartition, HeaderOriginalOffset, HeaderPreviousTopic:
			ours = true
		default: // accept a wrongly cased target-topic, so that the record is dead-lettered rather than ignored
			ours = ours || bytes.EqualFold(headers[i].Key, []byte(HeaderTargetTopic))
		}
	}
	return ours
}

// readRetry parses the failure headers of a record on a retry source into q, or returns why they are invalid.
func (p *Parser) readRetry(rec *Record, f *fields, q *Request) *Refusal {
	if !f.native && !p.rules.AcceptBare {
		if ref := checkBare(f.history); ref != nil {
			return ref
		}
	}
	if ref := checkPayload(f.history, rec); ref != nil {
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

// readAttempt sets q.Attempt to the scheduler's retry-attempt header plus one, or to the consumer's retry-count if that
// is higher. The retry limit thus works both for consumers that only copy headers and for those that count failures.
// A snooze repeats the attempt of its delivery, so nothing is added.
func (p *Parser) readAttempt(f *fields, q *Request) *Refusal {
	var failures, delivered int64
	if t := f.history.Get(dialect.Failures); t != nil {
		c, kind, ref := countAs(t, &p.numbers)
		if ref != nil {
			return ref
		}
		failures = saturated(c, kind) - t.Spec.Bias
	}
	if f.attempt != nil {
		a, ref := p.numbers.saturated(HeaderRetryAttempt, f.attempt.Value)
		if ref != nil {
			return ref
		}
		delivered = a
	}
	n := max(failures, delivered+1)
	if f.isSnooze() && !p.numbers.released {
		q.Snoozed = true
		if failures <= delivered { // The original reading counts one attempt more, and so may refuse the record.
			n = delivered
			p.numbers.Reread = true
		}
	}
	q.Attempt = int32(min(n, math.MaxInt32))
	switch {
	case q.Snoozed && q.Attempt > 0 && f.excused != nil:
		e := splitExcuses(f.excused)
		q.Excused = readExcuses(f.excused, q.Attempt).n
		q.Again = !e.snooze
		q.Trial = q.Again && e.last == q.Attempt
	case !q.Snoozed && q.Attempt > 1 && (f.excused != nil || delivered > 0):
		e := readExcuses(f.excused, q.Attempt)
		q.Excused = e.n
		q.Again = !e.snooze
		q.Trial = q.Again && e.last > 0
	}
	return nil
}

func (n *numbers) saturated(name string, v []byte) (int64, *Refusal) {
	count, kind, ref := n.count(name, v)
	if ref != nil {
		return 0, ref
	}
	return saturated(count, kind), nil
}

// saturated caps a count at MaxInt32. A larger count exceeds every retry limit, so it need not be refused as malformed.
func saturated(n int64, kind integerKind) int64 {
	if kind == overflow {
		return math.MaxInt32
	}
	return min(n, math.MaxInt32)
}

// readFirstFailure sets q.FirstFailure from the headers. It ignores an unreadable time, except in the original reading.
func (p *Parser) readFirstFailure(f *fields, q *Request) *Refusal {
	t := f.history.Get(dialect.FirstFailure)
	if t == nil {
		return nil
	}
	at, kind, ref := timeAs(t, &p.numbers)
	switch {
	case ref == nil && kind == whole:
		q.FirstFailure = at
	case p.numbers.released:
		return malformed(t.Spec.Name + " " + show(t.Bytes) + " is no time")
	default:
		p.numbers.Reread = true
	}
	return nil
}

// inheritedAfter is how much older, in ms, a retry's timestamp may be than the failure time in its headers.
// A larger gap is taken to mean that the consumer gave the retry the failed record's old timestamp.
const inheritedAfter = 1000

// countFromFailure makes a retry's delay count from its failure time, if the consumer reused the failed record's old
// timestamp. A failure time more than max_delay after that timestamp is ignored.
func (p *Parser) countFromFailure(rec *Record, f *fields, q *Request) {
	if rec.AppendTime || p.numbers.released || f.history.Get(dialect.FirstFailure) == nil {
		return
	}
	n := numbers{order: p.rules.Integers}
	failed := q.FirstFailure
	if last := &f.history.LastFailure; !bytes.Equal(last.Bytes, f.history.Get(dialect.FirstFailure).Bytes) {
		if at, kind, ref := timeAs(last, &n); ref == nil && kind == whole {
			failed = max(failed, at)
		}
	}
	if ahead := failed - rec.Timestamp; ahead > inheritedAfter && ahead <= p.maxDelay {
		q.Base = failed
		q.FromRules = true
		p.numbers.Reread = true
		p.numbers.FromFailure = true
	}
}

// readForeignDue sets the due time from another framework's header. Only retry sources read such headers.
func (p *Parser) readForeignDue(t *dialect.Value, q *Request) *Refusal {
	due, kind, ref := timeAs(t, &p.numbers)
	if ref != nil {
		ref.FromRules = true
		return ref
	}
	q.FromRules = true
	return p.at(t.Spec.Name, t.Bytes, due, kind, q)
}

// Findings are diagnostics about the last record that a Parser read.
type Findings struct {
	// Reread is set if the original reading may parse the record differently. See Parser.Released.
	Reread bool
	// Swapped is the name of a header that was read as big-endian but looks little-endian, or "" if there is
	// none. LittleEndian is that header's value, read as little-endian.
	Swapped      string
	LittleEndian int64
	// Absolute is set if a header gave the due time as a point in time rather than as a delay. FromFailure is
	// set if the delay counts from a header with the time of failure rather than from the record's timestamp.
	Absolute, FromFailure bool
}

// SwappedHint returns a message that names the byte-swapped header and the fix.
func (f Findings) SwappedHint() string {
	return f.Swapped + " looks byte-swapped: as little-endian it is " + decimal(f.LittleEndian) +
		"; set sources[].integers to little-endian, or send text"
}

// Last returns diagnostics about the record that was last passed to Parse.
func (p *Parser) Last() Findings { return p.numbers.Findings }

// Released returns a parser with the original reading of headers. A commit without the mark of
// offset.Tracker.MarkReread describes due times and targets by that reading. It accepts only plain digits or binary as numbers,
// and it ignores failure times, snoozes and Kafka Streams headers.
func (p *Parser) Released() *Parser {
	if p.released == nil {
		p.released = NewParser(p.topic, p.rules)
		p.released.numbers.released = true
		p.released.nullsFrom = allOffsets
		p.released.strictFrom = allOffsets
	}
	return p.released
}

// A header with a null value counts as absent, so an earlier header of the same name applies. But a commit says from which
// offset that holds (see offset.Readings). Its writer read the nulls below that offset as empty values, and the commit is right
// only if those records are still parsed that way.

// HasNull reports whether a header that the scheduler reads is null, so that KeepNullsBelow can change its meaning.
func HasNull(headers []Header) bool {
	for i := range headers {
		if headers[i].Value == nil && isRead(headers[i:i+1]) {
			return true
		}
	}
	return false
}

func isRead(header []Header) bool {
	var f fields
	f.collect(header, true)
	return f != fields{} || dialect.Lookup(header[0].Key) != nil
}

// KeepNullsBelow makes the parser treat a null header as an empty value instead of ignoring it.
// This applies to records below the given offset, and to later copies of them (see Copy).
func (p *Parser) KeepNullsBelow(offset int64) { p.nullsFrom = offset }

// KeepsNulls reports whether the parser treats rec's null headers as empty values instead of ignoring them.
func (p *Parser) KeepsNulls(rec *Record) bool { return keepsNulls(rec, p.nullsFrom) }

// EffectOf returns how rec replaces or cancels earlier records. Unlike the package-level EffectOf, it
// treats null headers as empty values in records below the offset given to KeepNullsBelow.
func (p *Parser) EffectOf(rec *Record) Effect { return EffectKeepingNulls(rec, p.nullsFrom) }

// EffectKeepingNulls is like EffectOf, but treats null headers as empty values.
// It does so only if rec was first written below the given offset.
func EffectKeepingNulls(rec *Record, below int64) Effect {
	return effectOf(rec, keepsNulls(rec, below))
}

// allOffsets is the argument of KeepNullsBelow that makes the parser treat null headers as empty values in every record.
const allOffsets = math.MaxInt64

func keepsNulls(rec *Record, below int64) bool {
	return below > 0 && HasNull(rec.Headers) && FirstOffset(rec) < below
}

// FirstOffset returns the offset at which the producer wrote a record. It is lower than rec.Offset only if
// rec is a later copy, with a delay-carry header.
func FirstOffset(rec *Record) int64 {
	if c, ok := copyIn(rec); ok {
		return min(c.First, rec.Offset)
	}
	return rec.Offset
}

const (
	// maxDeferred is the default max_delay. A record that a lower one refuses may wait this long.
	maxDeferred = 90 * 24 * time.Hour
	// whenDuePrefix begins the detail of a refusal that was deferred to the due time. Replays read it, so it must not change.
	whenDuePrefix = "when due: "
)

// Lenient returns a parser without the target rules, and with a max_delay of at least 90 days. It gives the due time and target
// of a record that was accepted under earlier rules. Nothing may be forwarded on its result alone.
func (p *Parser) Lenient() *Parser {
	if p.lenient == nil {
		rules := *p.rules
		rules.Allow = nil
		rules.Deny = nil
		rules.IsSource = nil
		rules.MaxDelay = max(rules.MaxDelay, maxDeferred)
		p.lenient = NewParser(p.topic, &rules)
	}
	p.lenient.nullsFrom = p.nullsFrom
	p.lenient.strictFrom = p.strictFrom
	return p.lenient
}

// Deferrable reports whether a target rule or max_delay can give this reason.
func (r Reason) Deferrable() bool {
	return r == ReasonTargetRefused || r == ReasonLoop || r == ReasonDelayOutOfRange
}

// WhenDue returns the refusal for a record that is dead-lettered at its due time instead of on reading.
func (r Refusal) WhenDue() *Refusal {
	r.Detail = whenDuePrefix + WithoutHint(r.Detail) // The rules have changed, so the producer is not the likely cause.
	return &r
}
