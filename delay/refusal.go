package delay

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Reason says in one word why a record went to its dead-letter topic.
type Reason string

// The dead-letter reasons. The first three are also written by consumers that dead-letter a record themselves.
const (
	ReasonMaxRetryExceeded  Reason = "MAX_RETRY_EXCEEDED"
	ReasonNonRetryable      Reason = "NON_RETRYABLE"
	ReasonDeserializeFailed Reason = "DESERIALIZE_FAILED"
	ReasonMalformedHeader   Reason = "MALFORMED_HEADER"
	ReasonDelayOutOfRange   Reason = "DELAY_OUT_OF_RANGE"
	ReasonTargetRefused     Reason = "TARGET_REFUSED"
	ReasonUnknownTopic      Reason = "UNKNOWN_TOPIC"
	ReasonNotAuthorized     Reason = "NOT_AUTHORIZED"
	ReasonRecordTooLarge    Reason = "RECORD_TOO_LARGE"
	ReasonLoop              Reason = "LOOP"
	ReasonExpired           Reason = "EXPIRED"
	ReasonScheduleLimit     Reason = "SCHEDULE_LIMIT"
)

var reasons = [...]Reason{
	ReasonMaxRetryExceeded, ReasonNonRetryable, ReasonDeserializeFailed,
	ReasonMalformedHeader, ReasonDelayOutOfRange, ReasonTargetRefused,
	ReasonUnknownTopic, ReasonNotAuthorized, ReasonRecordTooLarge, ReasonLoop, ReasonExpired, ReasonScheduleLimit,
}

// Reasons lists every reason, so that a metric can create all its label values at startup.
func Reasons() []Reason { return append([]Reason(nil), reasons[:]...) }

// Refusal says why a record will not be forwarded.
type Refusal struct {
	Reason Reason
	// Detail is one line that names the offending header or setting, and the offending value. A likely cause may follow: see WithoutHint.
	Detail string
	// FromRules is set if the refusal depends on the configuration, so that another configuration may
	// accept the record.
	FromRules bool
}

// Error implements error.
func (r Refusal) Error() string { return string(r.Reason) + ": " + r.Detail }

// malformed returns the reason MALFORMED_HEADER for a record that is invalid under every configuration.
func malformed(detail string) *Refusal {
	return &Refusal{Reason: ReasonMalformedHeader, Detail: detail}
}

// malformedHere returns the reason MALFORMED_HEADER for a record that another configuration might accept.
func malformedHere(detail string) *Refusal {
	return &Refusal{Reason: ReasonMalformedHeader, Detail: detail, FromRules: true}
}

func outOfRange(detail string) *Refusal {
	return &Refusal{Reason: ReasonDelayOutOfRange, Detail: detail, FromRules: true}
}

func targetRefused(detail string) *Refusal {
	return &Refusal{Reason: ReasonTargetRefused, Detail: detail, FromRules: true}
}

const (
	maxDetail = 512 // bytes of a dlq-detail
	maxShown  = 64  // bytes of a header's value that a dlq-detail quotes
)

// show formats a header's value for Refusal.Detail: quoted if it is text, and otherwise in hexadecimal.
func show(v []byte) string {
	if v == nil {
		return "null"
	}
	end := ""
	if len(v) > maxShown {
		end = "... (" + strconv.Itoa(len(v)) + " bytes)"
		v = v[:maxShown]
	}
	if printable(v) {
		return `"` + string(v) + `"` + end
	}
	return "0x" + hex.EncodeToString(v) + end
}

// oneLine converts s to one printable line of at most limit bytes.
func oneLine(s string, limit int) string {
	if len(s) > limit {
		s = cut(s, limit-3) + "..."
	}
	if isPlain(s) {
		return s
	}
	return strings.Map(func(c rune) rune {
		switch {
		case c == utf8.RuneError:
			return '?'
		case !unicode.IsPrint(c):
			return ' '
		}
		return c
	}, s)
}

// cut truncates s, which must be longer than limit, without splitting a character.
func cut[T string | []byte](s T, limit int) T {
	for i := limit; i > limit-utf8.UTFMax && i > 0; i-- {
		if utf8.RuneStart(s[i]) {
			return s[:i]
		}
	}
	return s[:limit]
}

func isPlain(s string) bool {
	for i := range len(s) {
		if s[i] < 0x20 || s[i] > 0x7e {
			return false
		}
	}
	return true
}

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
