// Package display formats a record for a terminal: masked, limited in size and free of control
// characters. All functions are pure.
package display

import (
	"encoding/hex"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/mask"
)

// These limit how many bytes of a record are shown. maxHeader is large enough for any stack trace that this project writes.
const (
	maxValue   = 64 << 10
	maxHeader  = 16 << 10
	maxName    = 256
	maxHeaders = 1 << 20 // the size limit for all of a record's headers together
)

// Values of Field.Form.
const (
	Null   = "null"
	Text   = "text"
	JSON   = "json"
	Number = "number"
	Hex    = "hex"
)

// Field is a formatted key, value or header.
type Field struct {
	Name, Form, Text  string
	Size              int // the size in bytes before masking and formatting
	Masked, Truncated bool
	Withheld          string // why the value is hidden entirely; Text is then empty
}

// Record masks and formats the key, value and headers of a record, which has the given secrets.
func Record(m *mask.Mask, rec *delay.Record, s mask.Secrets) (key, value Field, headers []Field) {
	budget := maxHeaders
	for n, h := range m.Errors(rec).Headers {
		f := header(m, h, s, min(maxHeader, budget))
		if unmasked := rec.Headers[n].Value; string(unmasked) != string(h.Value) {
			f.Size = len(unmasked)
			f.Masked = true
		}
		budget -= len(f.Text)
		headers = append(headers, f)
	}
	return format(m, rec.Key, maxValue, m.WithholdsKey(rec.Key)), format(m, rec.Value, maxValue, m.WithholdsValue(rec.Value)), headers
}

// MasksHeader reports whether the mask changes the value of rec.Headers[n], also where Record would truncate it.
func MasksHeader(m *mask.Mask, rec *delay.Record, n int) bool {
	h := rec.Headers[n]
	var s mask.Secrets
	if mask.IsErrorText(string(h.Key)) {
		s = m.SecretsOf(rec)
	}
	return header(m, h, s, math.MaxInt).Masked || string(m.Errors(rec).Headers[n].Value) != string(h.Value)
}

// Decoded formats a key or value that was decoded to JSON with its schema. size is its size in bytes before decoding. If
// withhold is not empty, the value is hidden, and withhold is shown as the reason.
func Decoded(m *mask.Mask, text []byte, size int, withhold string) Field {
	f := format(m, text, maxValue, withhold)
	f.Form = JSON
	f.Size = size
	return f
}

func header(m *mask.Mask, h delay.Header, s mask.Secrets, limit int) Field {
	if !mask.IsErrorText(string(h.Key)) {
		s = nil
	}
	f := Field{Form: Text, Size: len(h.Value)}
	n, isNumber := delay.NumberIn(h)
	switch {
	case h.Value == nil:
		f.Form = Null
	case m.HidesHeader(string(h.Key)):
		f.Masked = true
	case isNumber:
		f.Form = Number
		f.Text = strconv.FormatInt(n, 10)
	case mask.IsText(h.Value) && !mask.LooksLikeJSON(h.Value) && !looksLikeXML(h.Value):
		text := m.RedactNamed(string(h.Value))
		if !IsRecordName(string(h.Key)) {
			text = s.Redact(text)
		}
		f = format(nil, []byte(text), limit, "")
		f.Size = len(h.Value)
		f.Masked = text != string(h.Value)
	case IsRecordName(string(h.Key)):
		f = format(m, h.Value, limit, m.WithholdsKey(h.Value))
	default:
		f = withoutSecrets(m, format(m, h.Value, limit, m.WithholdsHeader(h.Value)), h.Value, s, limit)
	}
	name, _ := truncate(escapeUnprintable(string(h.Key[:min(len(h.Key), maxName)])), maxName)
	f.Name = name
	return f
}

// withoutSecrets hides secrets and credentials in a header that is already masked and formatted.
func withoutSecrets(m *mask.Mask, f Field, value []byte, s mask.Secrets, limit int) Field {
	if f.Form == Hex {
		if s.Redact(string(value)) != string(value) {
			return Field{Form: Hex, Size: f.Size, Masked: true, Withheld: f.Withheld}
		}
		return f
	}
	text := s.Redact(m.RedactUnnamed(f.Text))
	if text == f.Text {
		return f
	}
	if !f.Truncated && !json.Valid([]byte(text)) {
		f.Form = Text
	}
	f.Masked = true
	f.Truncated = f.Truncated || len(text) > limit
	f.Text, _ = truncate(text, limit)
	return f
}

func looksLikeXML(v []byte) bool { return len(v) > 0 && v[0] == '<' }

// IsRecordName reports whether a header holds the name that a producer gave a delayed record. Names are masked like keys.
func IsRecordName(header string) bool {
	return header == delay.HeaderDelayName || header == delay.HeaderDelayCancel || header == delay.HeaderDLQName || header == delay.HeaderDLQCancel
}

// format renders a value as JSON if possible, else as text, else in hexadecimal. If the parameter withhold is not
// empty, the value is hidden, and withhold is shown as the reason.
func format(m *mask.Mask, v []byte, limit int, withhold string) Field {
	f := Field{Size: len(v)}
	if v == nil {
		f.Form = Null
		return f
	}
	if withhold == "" && mask.LooksLikeJSON(v) {
		if text, masked, ok := m.JSON(v, limit, "\n"); ok {
			f.Form = JSON
			f.Masked = masked
			f.Text, f.Truncated = truncate(escapeUnprintable(text), limit)
			return f
		}
	}
	part := v[:min(len(v), limit)]
	if len(part) < len(v) {
		part = wholeRunes(part)
	}
	f.Form = Hex
	if mask.IsText(part) {
		f.Form = Text
	}
	switch {
	case withhold != "":
		f.Masked = true
		f.Withheld = withhold
		return f
	case f.Form == Text:
		f.Text, f.Truncated = truncate(escapeUnprintable(string(part)), limit)
	default:
		f.Text, f.Truncated = truncate(hex.EncodeToString(part), limit&^1)
	}
	f.Truncated = f.Truncated || len(part) < len(v)
	return f
}

// wholeRunes drops an incomplete UTF-8 sequence at the end of v.
func wholeRunes(v []byte) []byte {
	for i := len(v) - 1; i >= 0 && i >= len(v)-utf8.UTFMax; i-- {
		if utf8.RuneStart(v[i]) {
			if !utf8.FullRune(v[i:]) {
				return v[:i]
			}
			break
		}
	}
	return v
}

func truncate(text string, limit int) (string, bool) {
	if len(text) <= limit {
		return text, false
	}
	return string(wholeRunes([]byte(text[:limit]))), true
}

// escapeUnprintable writes control and invisible characters as JSON escapes.
func escapeUnprintable(text string) string {
	hidden := func(c rune) bool { return !unicode.IsPrint(c) && c != '\n' && c != '\t' }
	if strings.IndexFunc(text, hidden) < 0 {
		return text
	}
	var b strings.Builder
	for _, c := range text {
		if !hidden(c) {
			b.WriteRune(c)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			b.WriteString(`\u`)
			b.WriteString(hex.EncodeToString([]byte{byte(unit >> 8), byte(unit)}))
		}
	}
	return b.String()
}
