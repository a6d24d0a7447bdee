package delay

import (
	"bytes"
	"math"
	"time"
)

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
