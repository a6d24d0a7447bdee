package delay

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
	"time"

	"delay-scheduler/delay/internal/stacktrace"
)

// failureHeaders is the maximum number of headers that a failure or a snooze adds to a record.
const failureHeaders = 16

// Failure describes a consumer's failed attempt at a record, and builds the retry or dead letter for that record.
//
// Failure headers are replaced, never appended, so a record that has failed fifty times is no larger than
// one that has failed twice. All other headers keep their bytes and order.
type Failure struct {
	// Class, Message and Stack describe the error; long values are truncated. An empty value removes the old header.
	Class, Message, Stack string
	At                    int64  // epoch ms; it becomes the time of the first failure if the record has none
	Group                 string // the consumer group that gets the retry; empty means every reader of the topic
	// Topic is the business topic that the consumer reads, or empty. It matters if a record's original-topic header names another
	// topic. If that record was read from Topic, its old failure headers are dropped as copied from another record. If it was read
	// from a redelivery topic, they are kept, and a target-topic header is added so that the retry reaches this consumer.
	Topic string
	// Earlier counts this process's previous failed attempts at the record, which the record's headers do not include yet.
	// The field Since holds the time of the first of those attempts, in epoch ms.
	Earlier int32
	Since   int64
	// RetryAfter replaces the retry policy's interval for this retry, if it is above 0. A dead letter ignores it.
	RetryAfter time.Duration
}

// Retry makes the record for a retry topic.
func (f *Failure) Retry(rec *Record, topic string) Outgoing {
	m := f.prior(rec)
	headers := m.appendTo(m.keep(rec.Headers, isRequest), f, rec)
	headers = m.appendRoute(headers, f, rec)
	if f.RetryAfter > 0 {
		headers, _ = appendNumber(headers, nil, []byte(HeaderDelayMS), ceilMilliseconds(f.RetryAfter))
	}
	return Outgoing{Topic: topic, Key: rec.Key, Value: rec.Value, Headers: headers}
}

// appendRoute adds the headers that bring a retry or a replay back to this consumer.
func (m *priorFailures) appendRoute(headers []Header, f *Failure, rec *Record) []Header {
	if !m.hasOrigin {
		headers = appendOrigin(headers, placeOf(rec))
	}
	if f.Topic != "" && m.originTopic(rec) != f.Topic {
		headers = appendText(headers, HeaderTargetTopic, f.returnTopic())
	}
	return headers
}

// DeadLetter makes the record for a dead-letter topic.
func (f *Failure) DeadLetter(rec *Record, topic string, reason Reason) Outgoing {
	m := f.prior(rec)
	headers := m.keep(rec.Headers, func(key []byte) bool { return isRequest(key) || isDLQHeader(key) })
	headers = appendDLQHeaders(m.appendTo(headers, f, rec), reason, f.detail(), f.At)
	return Outgoing{Topic: topic, Key: rec.Key, Value: rec.Value, Headers: m.appendRoute(headers, f, rec)}
}

// Pointer builds a substitute for a dead letter that is too large for its topic: the record's position without its value.
func (f *Failure) Pointer(rec *Record, topic string, reason Reason) Outgoing {
	letter := *rec
	letter.Headers = f.DeadLetter(rec, topic, reason).Headers
	ref := Refusal{Reason: reason, Detail: f.detail()}
	return Pack(&letter, nil, nil).Pointer(placeOf(rec), topic, ref, f.At)
}

// Attempt returns the number of this failed attempt, starting at 1. An unreadable count in rec's headers is
// ignored, so that the record is not dropped or dead-lettered for it.
func (f *Failure) Attempt(rec *Record) int32 {
	m := f.prior(rec)
	return m.next(f)
}

// returnTopic returns the topic to which the retry is delivered.
func (f *Failure) returnTopic() string {
	if f.Group == "" {
		return f.Topic
	}
	return RedeliveryTopic(f.Topic, f.Group)
}

// detail formats the error class and message as one line, for dlq-detail.
func (f *Failure) detail() string {
	switch {
	case f.Class == "":
		return oneLine(f.Message, maxDetail)
	case f.Message == "":
		return oneLine(f.Class, maxDetail)
	}
	return oneLine(f.Class+": "+f.Message, maxDetail)
}

// priorFailures summarises the failure headers that a record already has.
type priorFailures struct {
	failed    int32 // failed attempts so far
	first     int64 // time of the first failure in epoch ms; 0 if unknown
	hasOrigin bool  // the record has an original-* header
	topic     *Header
	inherited bool             // the failure headers were copied from another record
	anew      bool             // the attempts, their excuses, the snoozes and the first failure time start again
	last      [originSlots]int // for each header that describes the record's origin, the index of its last occurrence
}

func (f *Failure) prior(rec *Record) priorFailures {
	var h fields
	h.collect(rec.Headers, false)
	var m priorFailures
	if f.Topic != "" && rec.Topic == f.Topic && h.originalTopic != nil && string(h.originalTopic.Value) != f.Topic {
		m.inherited = true
		m.anew = true
		return m
	}
	m.topic = h.originalTopic
	m.anew = isCopiedDeadLetter(rec.Headers)
	if !m.anew {
		m.readAttempts(&h)
	}
	for i := range rec.Headers {
		key := rec.Headers[i].Key
		if slot := originSlot(key); slot >= 0 && rec.Headers[i].Value != nil {
			m.last[slot] = i
			m.hasOrigin = m.hasOrigin || isOriginHeader(key)
		}
	}
	return m
}

// isCopiedDeadLetter matches a dead letter that was copied back. It does so only once, because every forwarded retry has retry-attempt.
func isCopiedDeadLetter(headers []Header) bool {
	return Find(headers, HeaderRetryAttempt) == nil && Find(headers, HeaderDLQReason) != nil
}

func (m *priorFailures) readAttempts(h *fields) {
	m.failed = max(lenientCount(h.count), lenientCount(h.attempt))
	if h.firstFailure != nil {
		if at, kind, ref := readTime(HeaderFirstFailureTime, h.firstFailure.Value); ref == nil && kind == whole {
			m.first = at
		}
	}
}

func (m *priorFailures) next(f *Failure) int32 {
	return int32(min(int64(m.failed)+int64(f.Earlier)+1, math.MaxInt32))
}

// originTopic returns the value of the original-topic header that the retry record will have.
func (m *priorFailures) originTopic(rec *Record) string {
	switch {
	case m.topic != nil:
		return string(m.topic.Value)
	case m.hasOrigin:
		return "" // the headers have a partition or offset, but no topic
	}
	return rec.Topic
}

// keep returns the record's headers without those of its earlier failures, in a slice with room for the new failure's.
func (m *priorFailures) keep(headers []Header, drop func(key []byte) bool) []Header {
	kept := make([]Header, 0, len(headers)+failureHeaders)
	for i, h := range headers {
		switch slot := originSlot(h.Key); {
		case slot >= 0 && (m.inherited || m.last[slot] != i || h.Value == nil):
			// Drop a header such as original-topic if it is null, if it occurs again later, or if it was copied from another record.
		case slot < 0 && (isFailure(h.Key) || drop(h.Key)):
		case m.anew && (string(h.Key) == HeaderRetryExcused || string(h.Key) == HeaderRetrySnoozes):
		default:
			kept = append(kept, h)
		}
	}
	return kept
}

func (m *priorFailures) appendTo(headers []Header, f *Failure, rec *Record) []Header {
	return f.appendHistory(headers, rec, m.next(f), cmp.Or(m.first, f.Since, f.At))
}

// appendHistory adds the failure headers. first is the time of the first failure, in epoch ms, or 0 if there was none.
func (f *Failure) appendHistory(headers []Header, rec *Record, failures int32, first int64) []Header {
	headers, _ = appendNumber(headers, nil, []byte(HeaderRetryCount), int64(failures))
	headers = appendText(headers, HeaderLastErrorClass, shorten(f.Class, stacktrace.MaxClass))
	headers = appendText(headers, HeaderLastErrorMsg, shorten(f.Message, stacktrace.MaxMessage))
	headers = appendText(headers, HeaderErrorStack, shorten(f.Stack, stacktrace.MaxStack))
	headers = appendText(headers, HeaderPreviousTopic, rec.Topic)
	if first != 0 {
		headers, _ = appendNumber(headers, nil, []byte(HeaderFirstFailureTime), first)
	}
	if at := OriginalTimestamp(rec, rec.Topic); at > 0 {
		headers, _ = appendNumber(headers, nil, []byte(HeaderOriginalTimestamp), at)
	}
	return appendText(headers, HeaderTargetGroup, f.Group)
}

func appendText(headers []Header, name, value string) []Header {
	if value == "" {
		return headers
	}
	return append(headers, Header{Key: []byte(name), Value: []byte(value)})
}

// shorten truncates s to limit bytes without splitting a character.
func shorten[T string | []byte](s T, limit int) T {
	if len(s) > limit {
		return cut(s, limit)
	}
	return s
}

func placeOf(rec *Record) Origin {
	return Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}
}

func lenientCount(h *Header) int32 {
	if h == nil {
		return 0
	}
	n, kind := readInteger(h.Value)
	switch {
	case kind == overflow || kind == whole && n > math.MaxInt32:
		return math.MaxInt32
	case kind != whole || n < 0:
		return 0
	}
	return int32(n)
}

// isRequest reports whether a header asks the scheduler for a target, a due time, a snooze, a name, a cancel or
// an expiry. A retry must drop such headers, or the scheduler would act on them again.
func isRequest(key []byte) bool {
	switch string(key) {
	case HeaderTargetTopic, HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt, HeaderRetrySnooze:
		return true
	}
	return isLifecycle(key)
}

// isFailure reports whether a header describes a failure, and so is replaced when the record fails again.
// The retry-attempt header is included: its value is merged into retry-count.
func isFailure(key []byte) bool {
	switch string(key) {
	case HeaderRetryCount, HeaderRetryAttempt, HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack,
		HeaderPreviousTopic, HeaderFirstFailureTime, HeaderOriginalTimestamp, HeaderTargetGroup:
		return true
	}
	return false
}

// originSlots is the number of headers that say where a record was first produced (see originSlot).
const originSlots = 4

// originSlot returns an index below originSlots for a header that says where a record was first produced, or else -1.
func originSlot(key []byte) int {
	switch string(key) {
	case HeaderOriginalTopic:
		return 0
	case HeaderOriginalPartition:
		return 1
	case HeaderOriginalOffset:
		return 2
	case HeaderInitialOffset:
		return 3
	}
	return -1
}

// The headers of a snooze: a retry that a consumer asked for without having failed.
const (
	// HeaderRetrySnooze has the value true. The scheduler removes it when it forwards the record.
	HeaderRetrySnooze = "retry-snooze"
	// HeaderRetrySnoozes counts a record's snoozes. The consumer raises it, and the scheduler passes it on.
	HeaderRetrySnoozes = "retry-snoozes"
)

// MinSnooze is the shortest wait of a snooze. No retry limit ends snoozes, so without it a handler could spin.
const MinSnooze = time.Second

// Snoozes returns how often a record has been snoozed. An unreadable count is 0.
func Snoozes(rec *Record) int {
	return int(lenientCount(&Header{Value: Find(rec.Headers, HeaderRetrySnoozes)}))
}

// Snooze makes the record for a retry topic that returns rec after wait, or MinSnooze if that is longer. It uses no attempt,
// and keeps the error of rec's last failure, if any. Of f's fields, only Group and Topic apply.
func (f *Failure) Snooze(rec *Record, topic string, wait time.Duration) Outgoing {
	m := f.prior(rec)
	past := Failure{Group: f.Group}
	snoozes := int64(0)
	if !m.anew {
		past.Class = string(Find(rec.Headers, HeaderLastErrorClass))
		past.Message = string(Find(rec.Headers, HeaderLastErrorMsg))
		past.Stack = string(Find(rec.Headers, HeaderErrorStack))
		snoozes = int64(Snoozes(rec))
	}
	headers := m.keep(rec.Headers, func(key []byte) bool { return isRequest(key) || string(key) == HeaderRetrySnoozes })
	headers = m.appendRoute(past.appendHistory(headers, rec, m.failed, m.first), f, rec)
	headers, _ = appendNumber(headers, nil, []byte(HeaderDelayMS), ceilMilliseconds(max(wait, MinSnooze)))
	headers = appendText(headers, HeaderRetrySnooze, "true")
	headers, _ = appendNumber(headers, nil, []byte(HeaderRetrySnoozes), min(snoozes+1, math.MaxInt32))
	return Outgoing{Topic: topic, Key: rec.Key, Value: rec.Value, Headers: headers}
}

// isSnooze reports whether a retry has retry-snooze: true and its own due time.
//
// A retry topic can still hold failures to which a consumer copied retry-snooze, as releases before 1.1.0 forwarded it.
// They have no due time, which is why a record without one is not a snooze.
func (f *fields) isSnooze() bool {
	if f.snooze == nil || !bytes.EqualFold(bytes.Trim(f.snooze.Value, "\" \t\r\n"), []byte("true")) {
		return false
	}
	return f.delay != nil || f.deliver != nil || f.next != nil
}

// maxExcused limits how many attempts of one record are exempt from the retry limit, because the retry-excused header
// can be forged. In a real outage, a record that is tried every five minutes reaches this limit after three days.
const maxExcused = 1000

// snoozeMark ends the retry-excused header of a delivered snooze. The circuit breaker does not count that delivery, so it must
// not count the record's return either.
const snoozeMark = "/snooze"

// excuses is the parsed retry-excused header, which the scheduler writes and consumers pass on. The header
// counts attempts that are exempt from the retry limit because the target's circuit breaker was open. "3"
// means three earlier attempts. "3/17" means three attempts, of which the last is the current one, attempt 17.
type excuses struct {
	n, last int32
	snooze  bool // the header has snoozeMark
	write   bool // whether to write the retry-excused header
}

// splitExcuses returns the parts of a retry-excused header, unchecked.
func splitExcuses(h *Header) excuses {
	numbers, snooze := bytes.CutSuffix(h.Value, []byte(snoozeMark))
	n, last, _ := bytes.Cut(numbers, []byte("/"))
	return excuses{n: leniently(n), last: leniently(last), snooze: snooze}
}

// readExcuses parses the retry-excused header, which counts the attempts that are exempt from the retry limit. An unreadable value
// gives 0. The count is capped at the number of earlier attempts, so a forged header gains no more retries than a new record would
// have.
func readExcuses(h *Header, attempt int32) excuses {
	if h == nil {
		return excuses{}
	}
	e := splitExcuses(h)
	e.n = min(e.n, attempt-1)
	if e.n <= 0 || e.last >= attempt {
		e.last = 0
	}
	if e.last > 0 {
		// The previous delivery was exempt from the retry limit. The consumer may have counted several failures for
		// that one delivery, so exempt them all.
		e.n += min(attempt-1-e.last, attempt-1-e.n)
	}
	e.n = min(e.n, maxExcused)
	return e
}

// excusesBefore is readExcuses for a snooze. The snooze repeats its attempt, so an excuse for that attempt is taken back:
// the next delivery gets its own, and snoozes during an outage do not add up to extra retries.
func excusesBefore(h *Header, attempt int32) excuses {
	e := splitExcuses(h)
	if e.last != attempt {
		return readExcuses(h, attempt)
	}
	return excuses{n: max(min(e.n-1, attempt-1, maxExcused), 0)}
}

// excuses returns the retry-excused header for the forwarded record: how many of its attempts are exempt from the retry limit.
func (p parts) excuses() excuses {
	var past excuses
	if p.attempt == 0 {
		return past // A snooze that has never failed has no attempt to excuse.
	}
	for p.headers > 0 {
		if h := p.header(); string(h.Key) == HeaderRetryExcused && h.Value != nil {
			past = readExcuses(&h, p.attempt)
			if p.snoozed {
				past = excusesBefore(&h, p.attempt)
			}
		}
	}
	if p.flags&flagExcused != 0 {
		return excuses{n: past.n + 1, last: p.attempt, snooze: p.snoozed, write: true}
	}
	return excuses{n: past.n, snooze: p.snoozed, write: past.n > 0 || p.flags&flagExcuseSet != 0}
}

func (e excuses) append(b []byte) []byte {
	b = strconv.AppendInt(b, int64(e.n), 10)
	if e.last != 0 {
		b = strconv.AppendInt(append(b, '/'), int64(e.last), 10)
	}
	if e.snooze {
		b = append(b, snoozeMark...)
	}
	return b
}

// leniently parses a count from a header such as retry-excused. It returns 0 if the value is unreadable.
func leniently(v []byte) int32 {
	n, kind := (&numbers{released: true}).integer(v)
	switch {
	case kind == overflow:
		return math.MaxInt32
	case kind != whole || n < 0:
		return 0
	}
	return int32(min(n, math.MaxInt32))
}
