package mask

import (
	"html"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Values are compared in a normal form: with all escapes decoded, in lower case, and without separators.
//
// The forms on the way there are compared too, because a step may go too far. Decoding takes the start of the value in
// '%deborah%' for an escape, and folding makes "Li Wei" too short to be hidden without quotes.

// form is a text on its way to the normal form.
type form struct {
	text   string
	source *form // nil for the original
	step   step  // what made it from source
	// ends has, at the index where a span to hide begins, the index where it ends. It is nil until there is a span.
	ends []int32
}

// A step converts the first character or escape of a text, appends the result to out, and returns how many bytes it has read.
type step func(out []byte, text string) (_ []byte, read int)

// formsOf returns the distinct forms of a text. Each comes after its source, and the last is the normal form.
func formsOf(text string) []*form {
	var forms []*form
	for f := (&form{text: text}); f != nil; {
		forms = append(forms, f)
		if folded := f.convert(fold); folded != nil {
			forms = append(forms, folded)
		}
		if len(forms) > 2*maxStringDepth {
			break
		}
		f = f.decoded()
	}
	return forms
}

// decoded returns f with one level of escapes decoded, or nil if it has none.
func (f *form) decoded() *form {
	if !strings.ContainsAny(f.text, `\%&'`) {
		return nil
	}
	return f.convert(decode)
}

// convert returns nil if the step changes nothing.
func (f *form) convert(s step) *form {
	out := make([]byte, 0, len(f.text))
	var n int
	for at := 0; at < len(f.text); at += n {
		out, n = s(out, f.text[at:])
	}
	if string(out) == f.text {
		return nil
	}
	return &form{text: string(out), source: f, step: s}
}

// mark notes that f.text[from:to] must be hidden.
func (f *form) mark(from, to int32) {
	if f.ends == nil {
		f.ends = make([]int32, len(f.text))
	}
	f.ends[from] = max(f.ends[from], to)
}

// markSource marks the parts of the source from which the marked spans were made.
func (f *form) markSource() {
	if f.ends == nil {
		return
	}
	type span struct{ from, to int32 }
	origins := make([]span, 0, len(f.text))
	var out []byte
	var n int
	for at := 0; at < len(f.source.text); at += n {
		out, n = f.step(out[:0], f.source.text[at:])
		for range out {
			origins = append(origins, span{int32(at), int32(at + n)})
		}
	}
	for from, to := range f.ends {
		if to > 0 {
			f.source.mark(origins[from].from, origins[to-1].to)
		}
	}
}

// replaceMarked puts a text in the place of each marked span. Spans that overlap count as one.
func (f *form) replaceMarked(with string) string {
	if f.ends == nil {
		return f.text
	}
	var b strings.Builder
	copied := 0
	for from, to := range f.ends {
		if to > 0 && from >= copied {
			b.WriteString(f.text[copied:from])
			b.WriteString(with)
		}
		copied = max(copied, int(to))
	}
	return b.String() + f.text[copied:]
}

// fold is the step that removes letter case, separators and invisible characters. A + is a space in a URL.
func fold(out []byte, text string) (_ []byte, read int) {
	r, n := utf8.DecodeRuneInString(text)
	if r == utf8.RuneError && n == 1 {
		r = rune(text[0]) // Latin-1, as in %FC or Python's \xfc
	}
	r = unicode.ToLower(unicode.ToUpper(r))
	switch r {
	case ' ', '+', '-', '_', '\u0307': // The last is the dot that İ leaves in lower case.
	case 'ß':
		out = append(out, "ss"...)
	default:
		if unicode.IsPrint(r) {
			out = utf8.AppendRune(out, r)
		}
	}
	return out, n
}

// maxEntity is the length of the longest character reference that is decoded, such as &#x1F600;.
const maxEntity = 10

// decode is the step that decodes the escapes of URLs, JSON, string literals, SQL and XML.
func decode(out []byte, text string) (_ []byte, read int) {
	switch text[0] {
	case '%':
		if c, ok := hexAt(text, 1, 2); ok {
			return append(out, byte(c)), len("%00")
		}
	case '\\':
		return decodeBackslash(out, text)
	case '\'':
		if strings.HasPrefix(text, "''") {
			return append(out, '\''), len("''")
		}
	case '&':
		entity := text[:strings.IndexByte(text[:min(len(text), maxEntity)], ';')+1]
		if plain := html.UnescapeString(entity); utf8.RuneCountInString(plain) == 1 {
			return append(out, plain...), len(entity)
		}
	}
	return append(out, text[0]), 1
}

func decodeBackslash(out []byte, text string) (_ []byte, read int) {
	if startsWithAny(text[1:], `"'/`) {
		return append(out, text[1]), 2
	}
	if r, n := codeUnit(text); utf16.IsSurrogate(r) {
		if low, _ := codeUnit(text[n:]); utf16.IsSurrogate(low) {
			return utf8.AppendRune(out, utf16.DecodeRune(r, low)), 2 * n
		}
	}
	r, isRune, rest, err := strconv.UnquoteChar(text, 0)
	switch {
	case err != nil:
		return append(out, '\\'), 1
	case isRune:
		return utf8.AppendRune(out, r), len(text) - len(rest)
	}
	return append(out, byte(r)), len(text) - len(rest)
}

// codeUnit returns the number in the \u escape at the start of text and the escape's length, or 0.
func codeUnit(text string) (r rune, length int) {
	if r, ok := hexAt(text, 2, 4); ok && strings.HasPrefix(text, `\u`) {
		return r, len(`\u0000`)
	}
	return 0, 0
}

// hexAt parses the given number of hexadecimal digits at an index.
func hexAt(text string, at, length int) (n rune, ok bool) {
	if len(text) < at+length {
		return 0, false
	}
	for _, c := range text[at : at+length] {
		digit := strings.IndexRune("0123456789abcdef", unicode.ToLower(c))
		if digit < 0 {
			return 0, false
		}
		n = n<<4 | rune(digit)
	}
	return n, true
}
