package delay

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// hintPrefix begins the hint in a Refusal.Detail. The hint ends before the next semicolon, so it must not contain one.
// Error group ids ignore it: a hint may be added or reworded, but this prefix may not.
const hintPrefix = "; likely cause at the producer: "

const (
	hintJSON      = "headers written as JSON, or a null as text. In Kafka Connect, set header.converter to org.apache.kafka.connect.storage.SimpleHeaderConverter"
	hintTimestamp = "a time in microseconds, as Debezium sends a timestamp column. Use timestamptz, or epoch milliseconds"
	hintInterval  = "an interval column, which Debezium sends in microseconds. Use a bigint of milliseconds or, if the delay is right, raise max_delay"
)

// headerOutboxID is the header that Debezium's outbox router adds to every record.
const headerOutboxID = "id"

// WithoutHint returns a Refusal.Detail without the part that names a likely cause.
func WithoutHint(detail string) string {
	before, hint, found := strings.Cut(detail, hintPrefix)
	if !found {
		return detail
	}
	if end := strings.IndexByte(hint, ';'); end >= 0 {
		return before + hint[end:]
	}
	return before
}

// fitDetail returns detail as one line of at most limit bytes. It drops the hint first, so that a hint never
// changes where the rest is truncated.
func fitDetail(detail string, limit int) string {
	if len(detail) > limit {
		detail = WithoutHint(detail)
	}
	return oneLine(detail, limit)
}

// addHint appends the likely cause of a refusal to its detail, if the record shows one.
func (p *Parser) addHint(ref *Refusal, rec *Record, f *fields) {
	var hint string
	switch ref.Reason {
	case ReasonMalformedHeader, ReasonTargetRefused:
		if f.hasInvalidJSON() {
			hint = hintJSON
		}
	case ReasonDelayOutOfRange:
		hint = p.unitHint(rec, f)
	}
	if hint != "" {
		ref.Detail = fitDetail(ref.Detail+hintPrefix+hint, maxDetail)
	}
}

// hasInvalidJSON reports whether a header has a JSON form that makes the record invalid. Quoted numbers are valid, and so is any name.
func (f *fields) hasInvalidJSON() bool {
	if f.target != nil && bytes.HasPrefix(f.target.Value, []byte(`"`)) {
		return true
	}
	suspects := []*Header{f.target, f.delay, f.deliver, f.next, f.lifecycle.expires}
	if f.lifecycle.name != nil && f.lifecycle.cancel != nil {
		suspects = append(suspects, f.lifecycle.name, f.lifecycle.cancel)
	}
	return slices.ContainsFunc(suspects, isNullOrWrapped)
}

// isNullOrWrapped reports whether h is JSON's null, or has the schema that Kafka Connect's JsonConverter wraps values in.
func isNullOrWrapped(h *Header) bool {
	if h == nil {
		return false
	}
	return string(h.Value) == "null" || bytes.HasPrefix(h.Value, []byte(`{"schema":`))
}

// unitHint returns a hint if the header that sets the due time is plausible as microseconds, or else "".
func (p *Parser) unitHint(rec *Record, f *fields) string {
	if due := cmp.Or(f.next, f.deliver); due != nil {
		micros, _ := readDecimal(unquoted(due.Value))
		if ms := micros / 1000; leastTime <= ms && ms < 10*leastTime {
			return hintTimestamp
		}
		return ""
	}
	// Nearly every excessive delay is plausible as microseconds, so only an outbox's records get this hint.
	if f.delay == nil || Find(rec.Headers, headerOutboxID) == nil {
		return ""
	}
	if micros, _ := readDecimal(unquoted(f.delay.Value)); micros > p.maxDelay && micros/1000 <= p.maxDelay {
		return hintInterval
	}
	return ""
}
