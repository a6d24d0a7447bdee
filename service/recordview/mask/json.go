package mask

import (
	"bytes"
	"encoding/json"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Hidden is the JSON string that replaces a masked value.
const Hidden = maskedValue

const maskedValue = `"***"`

// maxStringDepth is how many levels deep JSON may be nested inside JSON strings. Each level is parsed again,
// so a deeper string is hidden instead.
const maxStringDepth = 8

// JSON reformats v with its masked fields hidden, keeping field order and number formats. If line is "\n", the
// output is indented. The output is cut off soon after limit bytes. ok is false if v is not valid JSON.
func (m *Mask) JSON(v []byte, limit int, line string) (text string, masked, ok bool) {
	if !json.Valid(v) {
		return "", false, false
	}
	w := m.rewrite(v, limit, line, 0)
	return string(w.out), len(w.edits) > 0, true
}

// InPlace returns valid JSON with its masked fields hidden and every other byte unchanged.
func (m *Mask) InPlace(v []byte) []byte {
	w := m.rewrite(v, math.MaxInt, "", 0)
	out := make([]byte, 0, len(v))
	copied := 0
	for _, e := range w.edits {
		start := e.to - len(bytes.TrimLeft(v[e.from:e.to], ":, \t\r\n"))
		out = append(append(out, v[copied:start]...), e.text...)
		copied = e.to
	}
	return append(out, v[copied:]...)
}

func (m *Mask) rewrite(v []byte, limit int, line string, depth int) *jsonWriter {
	w := &jsonWriter{mask: m, dec: json.NewDecoder(bytes.NewReader(v)), limit: limit, indent: line != "", depth: depth}
	w.dec.UseNumber()
	if m != nil && m.opaque[""] {
		w.hide()
	} else {
		w.value(line)
	}
	return w
}

// jsonWriter copies valid JSON token by token.
type jsonWriter struct {
	mask   *Mask
	dec    *json.Decoder
	out    []byte
	limit  int
	indent bool
	depth  int // how many JSON strings this document is nested in
	edits  []edit
}

// edit is one replacement in the JSON input: text takes the place of the bytes [from, to), to hide a value. That range
// includes the separators before the value.
type edit struct {
	from, to int
	text     []byte
}

func (w *jsonWriter) replace(from int64, text []byte) {
	w.out = append(w.out, text...)
	w.edits = append(w.edits, edit{int(from), int(w.dec.InputOffset()), text})
}

// value copies the next JSON value to the output, masked. line is the line break and indentation of the enclosing object or array.
func (w *jsonWriter) value(line string) {
	from := w.dec.InputOffset()
	token, err := w.dec.Token()
	if err != nil {
		return // unreachable for valid JSON
	}
	switch token := token.(type) {
	case json.Delim:
		w.members(token, line)
	case string:
		w.text(from, token)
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
		return // The output has reached its size limit, so the remaining input is not needed.
	}
	_, _ = w.dec.Token()
	if n > 0 {
		w.newLine(line)
	}
	w.out = append(w.out, byte(open)+2) // In ASCII, ] and } are two above [ and {.
}

func (w *jsonWriter) newLine(line string) {
	if w.indent {
		w.out = append(w.out, line...)
	}
}

// extension matches the name that Protobuf's JSON gives an extension field, such as [bank.card].
var extension = regexp.MustCompile(`^\[(?:[A-Za-z_]\w*\.)*([A-Za-z_]\w*)\]$`)

func (w *jsonWriter) field(line string) {
	from := w.dec.InputOffset()
	token, _ := w.dec.Token()
	name, _ := token.(string)
	masked := w.mask.hidesField(name)
	if !LooksLikeJSON([]byte(name)) {
		w.out = appendQuoted(w.out, name)
	} else if parts := extension.FindStringSubmatch(name); parts != nil {
		w.out = appendQuoted(w.out, name)
		masked = masked || w.mask.Matches(parts[1])
	} else { // A JSON key may itself be a JSON document.
		w.text(from, name)
	}
	w.out = append(w.out, ':')
	if w.indent {
		w.out = append(w.out, ' ')
	}
	if !masked {
		w.value(line)
		return
	}
	w.hide()
}

// hide writes "***" in place of the next value.
func (w *jsonWriter) hide() {
	var skipped json.RawMessage
	from := w.dec.InputOffset()
	_ = w.dec.Decode(&skipped)
	w.replace(from, []byte(maskedValue))
}

// text writes a JSON string. If the string contains a JSON document, that is masked too.
func (w *jsonWriter) text(from int64, s string) {
	switch v := []byte(s); {
	case w.mask == nil:
	case isJSON(v):
		if w.depth == maxStringDepth {
			w.replace(from, []byte(maskedValue))
			return
		}
		if inner := w.mask.rewrite(v, math.MaxInt, "", w.depth+1); len(inner.edits) > 0 {
			w.replace(from, appendQuoted(nil, string(inner.out)))
			return
		}
	// Hide the whole string if it may contain a masked field, as in card=4242, either in plain text or in Base64.
	case strings.ContainsAny(s, "{[<=:") && w.mask.OccursIn(s), w.mask.hiddenInBase64(s, w.depth):
		w.replace(from, []byte(maskedValue))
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

func isJSON(v []byte) bool { return LooksLikeJSON(v) && json.Valid(v) }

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
