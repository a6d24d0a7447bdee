package delay

import (
	"encoding/hex"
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
