package mask

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// WhyFramed is the reason, shown to users, for hiding a key or value that has a Schema Registry id but was not decoded.
const WhyFramed = "it is in the Schema Registry wire format"

// These are the other reasons, shown to users, why a value is hidden entirely instead of field by field.
const (
	whyText       = "it is not JSON"
	whyBinary     = "it is binary"
	whyCompressed = "it is compressed"
	whyInvalid    = "it is invalid or truncated JSON, or nested too deeply"
	whyUnnamed    = "it has no field names"
	whyNamed      = "it has a masked name and is not valid JSON"
)

// WithholdsValue returns why a record's value must be hidden entirely, or "" if it can be masked field by field. A
// value that is not JSON is always hidden, because it may hold a sensitive field without that field's name.
func (m *Mask) WithholdsValue(v []byte) string {
	switch {
	case m == nil || len(v) == 0:
		return ""
	case json.Valid(v):
		if !isDocument(v) {
			return whyUnnamed
		}
		return ""
	case isFramed(v):
		return WhyFramed
	case isCompressed(v):
		return whyCompressed
	case !IsText(v):
		return whyBinary
	case LooksLikeJSON(v):
		return whyInvalid
	}
	return whyText
}

// WithholdsKey returns why a record's key must be hidden entirely, or "". Most keys are plain ids that
// operators need, so a key is hidden only if it looks like an encoded document.
func (m *Mask) WithholdsKey(v []byte) string {
	switch {
	case m == nil || isJSON(v):
		return ""
	case MayBeID(v): // Show a binary long or UUID, even if it starts like encoded data.
	case isFramed(v):
		return WhyFramed
	case isCompressed(v):
		return whyCompressed
	}
	if m.OccursIn(string(v)) {
		return whyNamed
	}
	return ""
}

// WithholdsHeader is like WithholdsKey, but also hides binary data that is larger than a UUID. Spring Kafka
// puts the whole record value in the header of a deserialization error.
func (m *Mask) WithholdsHeader(v []byte) string {
	why := m.WithholdsKey(v)
	if why == "" && m != nil && len(v) > uuidSize && !IsText(v) {
		return whyBinary
	}
	return why
}

const longSize, uuidSize = 8, 16

// MayBeID reports whether v has the size of a binary long or UUID.
func MayBeID(v []byte) bool { return len(v) == longSize || len(v) == uuidSize }

// isDocument reports whether valid JSON is an object or array, or a string that contains one.
func isDocument(v []byte) bool {
	for range maxStringDepth {
		v = bytes.TrimSpace(v)
		if v[0] != '"' {
			return v[0] == '{' || v[0] == '['
		}
		var inner string
		_ = json.Unmarshal(v, &inner) // cannot fail for a valid string
		v = []byte(inner)
		if !json.Valid(v) {
			return false
		}
	}
	return false
}

const frameSize = 5

// isFramed recognises the Schema Registry wire format: a zero byte and a schema id, here assumed to be below
// 2^24.
func isFramed(v []byte) bool { return len(v) > frameSize && v[0] == 0 && v[1] == 0 }

// isCompressed recognises gzip, zstd, LZ4 and the two framings of Snappy.
func isCompressed(v []byte) bool {
	for _, magic := range [...]string{"\x1f\x8b\x08", "\x28\xb5\x2f\xfd", "\x04\x22\x4d\x18", "\x82SNAPPY", "\xff\x06\x00\x00sNaPpY"} {
		if bytes.HasPrefix(v, []byte(magic)) {
			return true
		}
	}
	return false
}

// IsText reports whether v is readable text. Terminal escapes count as text.
func IsText(v []byte) bool {
	for _, c := range v {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' && c != 0x1b {
			return false
		}
	}
	return utf8.Valid(v)
}
