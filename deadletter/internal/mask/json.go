package mask

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// maskedValue replaces a masked value in JSON.
const maskedValue = `"***"`

// JSON rewrites v with masked fields hidden, preserving field order and number formats. It indents
// if line is "\n", and stops soon after limit bytes. ok is false if v is not valid JSON.
func (m *Mask) JSON(v []byte, limit int, line string) (text string, masked, ok bool) {
	if !json.Valid(v) {
		return "", false, false
	}
	w := jsonWriter{mask: m, dec: json.NewDecoder(bytes.NewReader(v)), limit: limit, indent: line != ""}
	w.dec.UseNumber()
	w.value(line)
	return string(w.out), w.masked, true
}

// jsonWriter copies valid JSON token by token.
type jsonWriter struct {
	mask   *Mask
	dec    *json.Decoder
	out    []byte
	limit  int
	indent bool
	masked bool
}

// value copies the next value. line is a newline plus the parent's indentation.
func (w *jsonWriter) value(line string) {
	token, err := w.dec.Token()
	if err != nil {
		return // unreachable for valid JSON
	}
	switch token := token.(type) {
	case json.Delim:
		w.members(token, line)
	case string:
		w.text(token)
	case json.Number:
		w.out = append(w.out, token...)
	case bool:
		w.out = strconv.AppendBool(w.out, token)
	case nil:
		w.out = append(w.out, "null"...)
	}
}

func (w *jsonWriter) members(open json.Delim, line string) {
	w.out = append(w.out, byte(open))
	inner := line
	if w.indent {
		inner += "  "
	}
	n := 0
	for ; w.dec.More() && len(w.out) <= w.limit; n++ {
		if n > 0 {
			w.out = append(w.out, ',')
		}
		w.newLine(inner)
		if open == '{' {
			w.field(inner)
		} else {
			w.value(inner)
		}
	}
	if len(w.out) > w.limit {
		return // truncated: the rest is never read
	}
	_, _ = w.dec.Token()
	if n > 0 {
		w.newLine(line)
	}
	w.out = append(w.out, byte(open)+2) // the closing delimiter in ASCII
}

func (w *jsonWriter) newLine(line string) {
	if w.indent {
		w.out = append(w.out, line...)
	}
}

func (w *jsonWriter) field(line string) {
	token, _ := w.dec.Token()
	name, _ := token.(string)
	w.out = append(appendQuoted(w.out, name), ':')
	if w.indent {
		w.out = append(w.out, ' ')
	}
	if !w.mask.Matches(name) {
		w.value(line)
		return
	}
	var skipped json.RawMessage
	_ = w.dec.Decode(&skipped)
	w.out = append(w.out, maskedValue...)
	w.masked = true
}

// text writes a string, which may itself contain JSON.
func (w *jsonWriter) text(s string) {
	switch {
	case !w.mask.OccursIn(s):
	case LooksLikeJSON([]byte(s)) && json.Valid([]byte(s)):
		inner, masked, _ := w.mask.JSON([]byte(s), math.MaxInt, "")
		s, w.masked = inner, w.masked || masked
	case strings.ContainsAny(s, "{[<=:"): // It may assign a value to the name.
		w.out = append(w.out, maskedValue...)
		w.masked = true
		return
	}
	w.out = appendQuoted(w.out, s)
}

func appendQuoted(out []byte, s string) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // cannot fail for a string
	return append(out, bytes.TrimSuffix(b.Bytes(), []byte("\n"))...)
}

// LooksLikeJSON reports whether v starts like a JSON object, array or string.
func LooksLikeJSON(v []byte) bool {
	for _, c := range v {
		switch c {
		case ' ', '\t', '\r', '\n':
		default:
			return c == '{' || c == '[' || c == '"'
		}
	}
	return false
}
