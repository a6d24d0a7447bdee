package mask

import (
	"regexp"
	"strings"
)

const (
	quotes   = "\"'`"
	openers  = "([{<"
	closers  = ")]}>"
	blanks   = " \t"
	lineEnds = "\r\n"
)

// valueScanner finds the end of one assigned value in free text. Text does not say where a value ends, so the scanner
// continues until something proves it: the next field, a closing bracket, the line's end, or the end of a quotation.
// It reads the value once and looks ahead a bounded way, so masking takes linear time.
type valueScanner struct {
	mask      *Mask
	enclosing string // the quotes and opening brackets before the value; only their counterparts can end it
	compact   bool   // fields are written as name:value, as Go prints a map or struct

	scheme     bool // the first word is an authentication scheme, such as Bearer
	parameters bool // the value has name=value parts of its own, like a cookie
	gaps       int  // how many delimiters have been read
	afterWord  bool // the last part has only letters, so a phrase may continue
}

// newValueScanner returns a scanner for the value after assignment, which is the name and its separator.
func (m *Mask) newValueScanner(assignment, enclosing string) valueScanner {
	name := strings.ToLower(strings.TrimRight(assignment, `\]:=>,`+quotes+blanks+lineEnds))
	return valueScanner{
		mask: m, enclosing: enclosing, compact: strings.HasSuffix(assignment, ":"),
		scheme:     strings.HasSuffix(name, "authorization") || strings.HasSuffix(name, "auth"),
		parameters: strings.HasSuffix(name, "cookie"),
	}
}

// openingsIn returns the kinds of quote and opening bracket that occur in text.
func openingsIn(text string) (found string) {
	for _, c := range quotes + openers {
		if strings.ContainsRune(text, c) {
			found += string(c)
		}
	}
	return found
}

// replacement returns what takes the place of a value that is followed by rest.
func (s valueScanner) replacement(rest string) string {
	if s.endsBefore(rest) {
		return Stars
	}
	// Without the quotes, masking again would take the rest for a part of the value. It has to, because stored
	// rows hold messages such as "Authorization: *** SECRET".
	return Hidden
}

// skip returns the text after the value at the start of text.
func (s valueScanner) skip(text string) string {
	if startsString(text) {
		text = s.skipStrings(text)
		if !continuesValue(text) {
			return text
		}
	}
	for !s.endsBefore(text) {
		text = s.skipPart(text)
	}
	return text
}

// continuesValue reports whether the text after a quoted value may belong to it, as in "Jane" <jane@example.com>.
func continuesValue(text string) bool {
	text = strings.TrimLeft(text, blanks)
	return startsWithAny(text, openers+"0123456789")
}

// skipPart skips one string, bracketed group, word, delimiter or other character.
func (s *valueScanner) skipPart(text string) string {
	s.afterWord = false
	afterDelimiter := skipDelimiter(text)
	switch {
	case startsString(text):
		s.scheme = false
		return s.skipStrings(text)
	case startsGroup(text):
		s.scheme = false
		return s.skipGroup(text)
	case len(afterDelimiter) < len(text):
		s.gaps++
		if startsString(afterDelimiter) { // This quote cannot be the end of an enclosing quotation.
			return s.skipStrings(afterDelimiter)
		}
		return afterDelimiter
	case startsParameterValue(text):
		s.parameters = true
	}
	rest := skipWord(text)
	s.afterWord = startsWord(text) && !strings.ContainsAny(text[:len(text)-len(rest)], "0123456789")
	return rest
}

// startsParameterValue tells the = of an assignment from the padding of Base64.
func startsParameterValue(text string) bool {
	return len(text) > 1 && text[0] == '=' && !startsWithAny(text[1:], `=,;&\`+closers+blanks+lineEnds)
}

// endsBefore reports whether the value ends where text begins.
func (s *valueScanner) endsBefore(text string) bool {
	return s.endsFields(text) || s.endsQuotation(text) || s.startsField(text)
}

// endsFields reports whether text starts with the end of the line, or of the brackets around the assignment.
func (s *valueScanner) endsFields(text string) bool {
	if text == "" || startsWithAny(text, lineEnds) {
		return true
	}
	kind := strings.IndexByte(closers, text[0])
	if kind < 0 || !startsWithAny(openers[kind:], s.enclosing) {
		return false
	}
	after := text[1:]
	return !startsWord(after) && !startsWithAny(after, "!#$%*+?@^_~") // A password may have a bracket in its middle.
}

// endsQuotation reports whether text starts with the end of a quotation around the assignment, as in
// Get "/pay?token=abc": timeout.
func (s *valueScanner) endsQuotation(text string) bool {
	text = strings.TrimLeft(text, `\`)
	if !startsWithAny(text, quotes) || !startsWithAny(text, s.enclosing) {
		return false
	}
	after := strings.TrimPrefix(text[1:], ".")
	return after == "" || startsWithAny(after, ":,;"+closers+blanks+lineEnds)
}

// maxFieldStart is how many bytes are searched for the name of the next field and its separator.
const maxFieldStart = 128

var (
	// quotedField matches "total":, b'total': and "total"=>.
	quotedField = regexp.MustCompile(`^[bu]?(\\*["'])[\pL\d_$@][\pL\d_.$@ -]*(\\*["']) ?[:=]`)
	// bareField matches the name, separator and next byte of total=1, total: 1, :total=>1 and @total=1.
	bareField = regexp.MustCompile(`^[:@]?([\pL_$][\pL\d_.$\[\]-]*)( = ?|=|: |:)(.?)`)
)

// startsField reports whether text starts with a delimiter, and then the name of another field or the end of all.
func (s *valueScanner) startsField(text string) bool {
	field := skipDelimiter(text)
	delimiter := text[:len(text)-len(field)]
	if delimiter == "" {
		return false
	}
	if s.endsFields(field) || startsQuotedField(field) {
		return true
	}
	parts := bareField.FindStringSubmatch(field[:min(len(field), maxFieldStart)])
	return parts != nil && s.isField(delimiter, parts[1], parts[2], parts[3])
}

func startsQuotedField(text string) bool {
	parts := quotedField.FindStringSubmatch(text[:min(len(text), maxFieldStart)])
	return parts != nil && parts[1] == parts[2]
}

// isField reports whether a name and a separator start another field, rather than being a part of the value. next is
// the character after the separator.
func (s *valueScanner) isField(delimiter, name, separator, next string) bool {
	inList := startsWithAny(delimiter, ",;&")
	switch {
	case delimiter == " " && s.scheme && s.gaps == 0: // the credentials, as in Digest username="jane"
		return false
	case inList && s.parameters && separator == "=":
		return false
	case s.mask.Matches(name): // It is hidden by its own rules.
		return true
	case separator == "=":
		return next == ">" || next == `\` || startsParameterValue(separator+next)
	case separator == ":":
		return s.compact && next != ":" && next != "/"
	case separator == ": " && delimiter == " ":
		// Go appends a cause with a colon, so this may be the value's last word: holder=Jane Doe: declined.
		inPhrase := s.afterWord && !s.scheme
		return !inPhrase && !strings.ContainsAny(name, "0123456789")
	}
	return true
}

// skipDelimiter skips what may stand between two fields: a comma or the like and blanks, or an escaped line end.
func skipDelimiter(text string) string {
	if startsWithAny(text, ",;&") {
		text = text[1:]
	}
	for _, letter := range [...]string{"r", "n"} {
		rest := strings.TrimLeft(text, `\`)
		if len(rest) < len(text) && strings.HasPrefix(rest, letter) {
			text = rest[1:]
		}
	}
	return strings.TrimLeft(text, blanks)
}

// skipGroup skips from an opening bracket to its closing one. If there is none, it skips to the next line of a stack
// trace, or to the end of text.
func (s *valueScanner) skipGroup(text string) string {
	var awaited []byte
	for text != "" && !startsTraceLine(text) {
		switch {
		case startsString(text):
			text = s.skipString(text)
		case startsGroup(text):
			awaited = append(awaited, closers[strings.IndexByte(openers, text[0])])
			text = text[1:]
		case strings.HasPrefix(text, "=>"), strings.HasPrefix(text, "->"):
			text = text[2:]
		case text[0] == awaited[len(awaited)-1]:
			awaited = awaited[:len(awaited)-1]
			text = text[1:]
			if len(awaited) == 0 {
				return text
			}
		default:
			text = skipWord(text)
		}
	}
	return text
}

// startsTraceLine reports whether text starts with a line end and then a frame of Java or Python, or the marks under
// Python's source line. Python quotes only the first line of a statement, so card = load( is never closed.
func startsTraceLine(text string) bool {
	line, found := strings.CutPrefix(text, "\n")
	if !found {
		return false
	}
	line = strings.TrimLeft(line, " |") // An exception group indents with bars.
	isMarks := startsWithAny(line, "^~") && startsWithAny(line[1:], "^~")
	return isMarks || strings.HasPrefix(line, `File "`) || strings.HasPrefix(line, "\tat ")
}

func startsGroup(text string) bool {
	if strings.HasPrefix(text, "<") {
		return startsWord(text[1:]) // Otherwise it means less than.
	}
	return startsWithAny(text, openers)
}

// skipStrings skips a string and those that continue it. Python and Node.js print a long one in several pieces.
func (s *valueScanner) skipStrings(text string) string {
	for {
		text = s.skipString(text)
		next := strings.TrimLeft(text, "+"+blanks+lineEnds)
		if !startsString(next) || s.endsQuotation(text) || startsQuotedField(next) {
			return text
		}
		text = next
	}
}

// skipString skips the string at the start of text, or all of text if that string is not closed. If its opening quote is
// escaped, as in nested JSON, so is the closing one.
func (s *valueScanner) skipString(text string) string {
	open := strings.IndexAny(text, quotes)
	quote := text[open : open+1]
	escapes := trailingBackslashes(text[:open])
	text = text[open+1:]
	for {
		content, rest, found := strings.Cut(text, quote)
		if !found {
			return ""
		}
		text = rest
		switch n := trailingBackslashes(content); {
		case startsWord(rest): // Java's toString methods escape nothing: 'O'Brien'.
		case n == escapes:
			return rest
		case n%(2*escapes+2) == escapes && s.endsBefore(rest): // The string ends with a backslash.
			return rest
		}
	}
}

func trailingBackslashes(text string) int { return len(text) - len(strings.TrimRight(text, `\`)) }

// startsString reports whether text starts with a quote, which may be escaped or have a prefix such as Python's b.
func startsString(text string) bool {
	if startsWithAny(text, "bfru") {
		text = text[1:]
	}
	return startsWithAny(strings.TrimLeft(text, `\`), quotes)
}

// skipWord skips a word with its apostrophes, a run of backslashes, or else one byte.
func skipWord(text string) string {
	if text[0] == '\\' {
		return strings.TrimLeft(text, `\`)
	}
	if !startsWord(text) {
		return text[1:]
	}
	for startsWord(text) || strings.HasPrefix(text, "'") && startsWord(text[1:]) {
		text = text[1:]
	}
	return text
}

func startsWord(text string) bool {
	if text == "" {
		return false
	}
	c := text[0]
	return c >= 0x80 || c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z'
}

func startsWithAny(text, chars string) bool {
	return text != "" && strings.IndexByte(chars, text[0]) >= 0
}
