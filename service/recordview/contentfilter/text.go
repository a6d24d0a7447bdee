package contentfilter

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
)

// text is a Filter.Payload. It is looked for in a value's bytes and in what is shown of them, from where users copy it.
type text struct {
	display Display
	raw     []byte
	words   []word
	solid   []byte // raw without white space; nil if it may stand for a character that is not shown as it is
	printed []byte // raw as a terminal shows it
	lines   []byte // printed without the indentation after a line break
}

// word is a part of a text that looks the same in every form of a value, unless JSON escapes its characters.
type word struct {
	raw      []byte
	escape   []byte // how each \u escape of its characters begins
	hasSlash bool   // which has the escape \/
}

func newWord(s string) word {
	w := word{raw: []byte(s), escape: []byte(`\u00`), hasSlash: strings.Contains(s, "/")}
	if strings.ContainsFunc(s, func(c rune) bool { return c > unicode.MaxLatin1 }) {
		w.escape = []byte(`\u`)
	}
	return w
}

var (
	// wordBreak matches what showing a value may add or change: escapes, JSON's punctuation, white space, and ? for U+FFFD.
	wordBreak   = regexp.MustCompile(`\\u[[:xdigit:]]{0,4}|\\.?|["{}\[\],:?\x{fffd}\pZ\pC]`)
	indentation = regexp.MustCompile(`\n +`)
	// hiddenValue matches a masked value, also in JSON that is nested in a string.
	hiddenValue = regexp.MustCompile(`\\*"\*\*\*\\*"`)
	asPrinted   = strings.NewReplacer("\t", "    ", "\ufffd", "?")
)

func newText(payload string, d Display) *text {
	t := &text{display: d, raw: []byte(payload), printed: []byte(asPrinted.Replace(d.Escaped(payload)))}
	t.lines = unindented([]byte(asPrinted.Replace(d.Escaped(strings.ReplaceAll(payload, "\r\n", "\n")))))
	for _, s := range wordBreak.Split(payload, -1) {
		if s != "" {
			t.words = append(t.words, newWord(s))
		}
	}
	if !strings.ContainsAny(payload, "\\?\ufffd") {
		t.solid = withoutSpace(t.raw)
	}
	return t
}

func unindented(lines []byte) []byte { return indentation.ReplaceAllLiteral(lines, []byte("\n")) }

func withoutSpace(v []byte) []byte {
	solid := make([]byte, 0, len(v))
	for _, c := range v {
		if c > ' ' {
			solid = append(solid, c)
		}
	}
	return solid
}

// mayBeIn is a fast test that rules out most values. Showing each one would take a hundred times as long.
func (t *text) mayBeIn(value []byte) bool {
	for i := range t.words {
		if w := &t.words[i]; !bytes.Contains(value, w.raw) && !w.mayBeEscapedIn(value) {
			return false
		}
	}
	return true
}

// mayBeEscapedIn reports whether JSON has an escape that may stand for a character of the word.
func (w *word) mayBeEscapedIn(doc []byte) bool {
	if w.hasSlash && bytes.Contains(doc, []byte(`\/`)) {
		return true
	}
	const size = len(`\u0000`)
	for {
		at := bytes.Index(doc, w.escape)
		if at < 0 || at+size > len(doc) {
			return false
		}
		var unit [2]byte
		_, _ = hex.Decode(unit[:], doc[at+2:at+size]) // It fails only for what is no escape.
		c := rune(unit[0])<<8 | rune(unit[1])
		if bytes.ContainsRune(w.raw, c) || utf16.IsSurrogate(c) && bytes.ContainsFunc(w.raw, needsSurrogates) {
			return true
		}
		doc = doc[at+2:]
	}
}

func needsSurrogates(c rune) bool { return utf16.RuneLen(c) == 2 }

// isIn reports whether a value has the text outside its masked fields. Masking is slow, so it comes last.
func (t *text) isIn(value []byte, bytesFields map[string][][]byte) bool {
	if !t.mayBeIn(value) || !t.isInAnyForm(value, bytes.Contains) {
		return false
	}
	masked := t.display.Masked(value, bytesFields)
	// The fast test is repeated, because a hidden value may have been what passed it.
	return bytes.Equal(masked, value) || t.mayBeIn(masked) && t.isInAnyForm(masked, containsBesideHidden)
}

// containsBesideHidden leaves out the stars and their quotes, so that a match says nothing about what they hide.
func containsBesideHidden(masked, part []byte) bool {
	from := 0
	for _, hidden := range hiddenValue.FindAllIndex(masked, -1) {
		if bytes.Contains(masked[from:hidden[0]], part) {
			return true
		}
		from = hidden[1]
	}
	return bytes.Contains(masked[from:], part)
}

// isInAnyForm searches a value's bytes, and its shown form. JSON has two of those: on one line, and with a line for each member.
func (t *text) isInAnyForm(value []byte, contains func(form, part []byte) bool) bool {
	switch {
	case contains(value, t.raw):
		return true
	case len(bytes.TrimFunc(t.raw, unicode.IsSpace)) == 0: // Everything that is shown has white space.
		return false
	case bytes.IndexByte(value, '\\') < 0 && !bytes.Contains(withoutSpace(value), t.solid):
		return false
	}
	shown, isJSON := t.display.Compact(value)
	if !isJSON && !t.display.IsText(value) {
		return false
	}
	if !isJSON {
		shown = string(value)
	}
	printed := []byte(asPrinted.Replace(t.display.Escaped(shown)))
	if contains(printed, t.printed) {
		return true
	}
	if isJSON {
		var spread bytes.Buffer
		_ = json.Indent(&spread, printed, "", "") // cannot fail for valid JSON
		printed = spread.Bytes()
	}
	lines := unindented([]byte("\n" + string(printed) + "\n"))
	mayBeIndented := t.lines[0] == ' '
	return contains(lines, t.lines) || mayBeIndented && contains(lines, unindented(append([]byte("\n"), t.lines...)))
}
