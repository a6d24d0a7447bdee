package recordview

import (
	"encoding/hex"
	"encoding/json"
	"math"
	"strconv"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/recordview/mask"
)

// These limit how many bytes of a record are shown. maxHeader is large enough for any stack trace that this project writes.
const (
	maxValue   = 64 << 10
	maxHeader  = 16 << 10
	maxName    = 256
	maxHeaders = 1 << 20 // the size limit for all of a record's headers together
)

// formatRecord masks and formats the key, value and headers of a record, which has the given secrets.
func formatRecord(m *mask.Mask, rec *delay.Record, s mask.Secrets) (key, value Shown, headers []Shown) {
	headers = make([]Shown, 0, len(rec.Headers)) // never nil, which JSON would write as null
	budget := maxHeaders
	for n, h := range m.Errors(rec).Headers {
		f := formatHeader(m, h, s, min(maxHeader, budget))
		if unmasked := rec.Headers[n].Value; string(unmasked) != string(h.Value) {
			f.Size = len(unmasked)
			f.Masked = true
		}
		budget -= len(f.Text)
		headers = append(headers, f)
	}
	return format(m, rec.Key, maxValue, m.WithholdsKey(rec.Key)), format(m, rec.Value, maxValue, m.WithholdsValue(rec.Value)), headers
}

// MasksHeader reports whether the mask changes the value of a header that is the only one of its record.
func MasksHeader(m *mask.Mask, name, value string) bool {
	return masksHeaderAt(m, &delay.Record{Headers: []delay.Header{{Key: []byte(name), Value: []byte(value)}}}, 0)
}

// masksHeaderAt reports whether the mask changes the value of rec.Headers[n], also where formatRecord would truncate it.
func masksHeaderAt(m *mask.Mask, rec *delay.Record, n int) bool {
	h := rec.Headers[n]
	var s mask.Secrets
	if mask.IsError(string(h.Key)) {
		s = m.SecretsOf(rec)
	}
	return formatHeader(m, h, s, math.MaxInt).Masked || string(m.Errors(rec).Headers[n].Value) != string(h.Value)
}

// formatDecoded formats a key or value that was decoded to JSON with its schema. size is its size in bytes before decoding. If
// withhold is not empty, the value is hidden, and withhold is shown as the reason.
func formatDecoded(m *mask.Mask, text []byte, size int, withhold string) Shown {
	f := format(m, text, maxValue, withhold)
	f.Form = FormJSON
	f.Size = size
	return f
}

func formatHeader(m *mask.Mask, h delay.Header, s mask.Secrets, limit int) Shown {
	if !mask.IsError(string(h.Key)) {
		s = nil
	}
	f := Shown{Form: FormText, Size: len(h.Value)}
	n, isNumber := delay.NumberIn(h)
	switch {
	case h.Value == nil:
		f.Form = FormNull
	case m.HidesHeader(string(h.Key)):
		f.Masked = true
	case isNumber:
		f.Form = FormNumber
		f.Text = strconv.FormatInt(n, 10)
	case mask.IsText(h.Value) && !mask.LooksLikeJSON(h.Value) && !looksLikeXML(h.Value):
		text := m.RedactNamed(string(h.Value))
		if !isRecordName(string(h.Key)) {
			text = s.Redact(text)
		}
		f = format(nil, []byte(text), limit, "")
		f.Size = len(h.Value)
		f.Masked = text != string(h.Value)
	case isRecordName(string(h.Key)):
		f = format(m, h.Value, limit, m.WithholdsKey(h.Value))
	default:
		f = withoutSecrets(m, format(m, h.Value, limit, m.WithholdsHeader(h.Value)), h.Value, s, limit)
	}
	name, _ := truncate(escape(string(h.Key[:min(len(h.Key), maxName)])), maxName)
	f.Name = name
	return f
}

// withoutSecrets hides secrets and credentials in a header that is already masked and formatted.
func withoutSecrets(m *mask.Mask, f Shown, value []byte, s mask.Secrets, limit int) Shown {
	if f.Form == FormHex {
		if s.Redact(string(value)) != string(value) {
			return Shown{Form: FormHex, Size: f.Size, Masked: true, Withheld: f.Withheld}
		}
		return f
	}
	text := s.Redact(m.RedactUnnamed(f.Text))
	if text == f.Text {
		return f
	}
	if !f.Cut && !json.Valid([]byte(text)) {
		f.Form = FormText
	}
	f.Masked = true
	f.Cut = f.Cut || len(text) > limit
	f.Text, _ = truncate(text, limit)
	return f
}

func looksLikeXML(v []byte) bool { return len(v) > 0 && v[0] == '<' }

// isRecordName reports whether a header holds the name that a producer gave a delayed record. Names are masked like keys.
func isRecordName(header string) bool {
	return header == delay.HeaderDelayName || header == delay.HeaderDelayCancel || header == delay.HeaderDLQName || header == delay.HeaderDLQCancel
}

// format renders a value as JSON if possible, else as text, else in hexadecimal. If the parameter withhold is not
// empty, the value is hidden, and withhold is shown as the reason.
func format(m *mask.Mask, v []byte, limit int, withhold string) Shown {
	f := Shown{Size: len(v)}
	if v == nil {
		f.Form = FormNull
		return f
	}
	if withhold == "" && mask.LooksLikeJSON(v) {
		if text, masked, ok := m.JSON(v, limit, "\n"); ok {
			f.Form = FormJSON
			f.Masked = masked
			f.Text, f.Cut = truncate(escape(text), limit)
			return f
		}
	}
	part := v[:min(len(v), limit)]
	if len(part) < len(v) {
		part = wholeRunes(part)
	}
	f.Form = FormHex
	if mask.IsText(part) {
		f.Form = FormText
	}
	switch {
	case withhold != "":
		f.Masked = true
		f.Withheld = withhold
		return f
	case f.Form == FormText:
		f.Text, f.Cut = truncate(escape(string(part)), limit)
	default:
		f.Text, f.Cut = truncate(hex.EncodeToString(part), limit&^1)
	}
	f.Cut = f.Cut || len(part) < len(v)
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

// escape writes control and invisible characters as JSON escapes.
func escape(text string) string { return string(safejson.Escape([]byte(text))) }
