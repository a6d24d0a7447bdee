package fingerprint

import (
	"bytes"
	"net/netip"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/pgdetail"
)

// maxPattern limits a pattern in bytes. Error messages are truncated at 1 KiB, and where that cut falls varies between
// records with the same error. The pattern must end well before the cut, or those records would get different error groups.
const maxPattern = 300

// These placeholders replace the variable parts of a message.
const (
	placeholderNumber = "<n>" // numbers, ids, times
	placeholderText   = "<...>"
	placeholderIP     = "<ip>"
	placeholderEmail  = "<email>"
)

// Pattern replaces the variable parts of a message with placeholders, in linear time.
func Pattern(message string) string {
	message = delay.WithoutHint(message)                         // A refusal has the same error group with and without a hint.
	message = strings.ReplaceAll(message, mask.Marker, "000000") // A hidden value counts as an id.
	message = pgdetail.Replace(message, valuesPlaceholder)
	s := lexer{text: message, end: len(message), out: make([]byte, 0, min(len(message), maxPattern)+32)}
	s.run(len(message))
	out := bytes.TrimRight(s.out[:min(len(s.out), maxPattern)], " ")
	return strings.ToValidUTF8(string(out), "")
}

// valuesPlaceholder replaces the values in a message of PostgreSQL. Any key counts as an id, so that the stored error groups of
// numeric keys keep their pattern.
func valuesPlaceholder(columns, _ string) string {
	if columns == "" {
		return placeholderText
	}
	return placeholderNumber
}

type lexer struct {
	text     string
	pos, end int // text[pos:end] is unread; inside a quotation, end is the closing quote
	out      []byte
	lastWord [16]byte // the previous word, in lower case
	lastLen  int
}

// run reads the message up to index end, and appends its pattern to s.out.
func (s *lexer) run(end int) {
	outer := s.end
	s.end = end
	// Go a little past maxPattern, because merging adjacent placeholders shortens the output again.
	for s.pos < end && len(s.out) < maxPattern+16 {
		c := s.text[s.pos]
		switch {
		case c <= ' ' || c == 0x7f:
			s.space()
		case (c == '"' || c == '\'' || c == '`') && s.opensQuote():
			s.quotation(c)
		case isWord(c):
			s.chunk()
		case (c == '-' || c == '+') && s.isSign():
			s.pos++
		default:
			s.out = append(s.out, c)
			s.pos++
		}
	}
	s.pos = end
	s.end = outer
}

func (s *lexer) space() {
	if n := len(s.out); n > 0 && s.out[n-1] != ' ' {
		s.out = append(s.out, ' ')
	}
	s.pos++
}

// opensQuote reports whether the current character opens a quotation, rather than being an apostrophe or an
// inch mark.
func (s *lexer) opensQuote() bool {
	return (s.pos == 0 || !isWord(s.text[s.pos-1])) && s.pos+1 < s.end && s.text[s.pos+1] != ' '
}

func (s *lexer) isSign() bool {
	return s.pos+1 < s.end && isDigit(s.text[s.pos+1]) && (s.pos == 0 || !isWord(s.text[s.pos-1]))
}

// quotation replaces quoted text with a placeholder, unless the text identifies the error. A quotation without
// a closing quote was truncated, and is always replaced.
func (s *lexer) quotation(quote byte) {
	from := s.pos + 1
	to := s.closingQuote(from, quote)
	switch {
	case to < s.end && s.keepsQuoted(from, to):
		s.out = append(s.out, quote)
		s.pos = from
		s.run(to)
		s.out = append(s.out, quote)
	default:
		s.placeholder(placeholderText)
		s.lastLen = 0
	}
	s.pos = min(to+1, s.end)
}

// closingQuote returns the index of the quote that ends a quotation, or s.end if there is none.
func (s *lexer) closingQuote(at int, quote byte) int {
	for ; at < s.end; at++ {
		switch c := s.text[at]; {
		case c == '\\':
			at++
		case c == quote && (quote != '\'' || at+1 == s.end || !isWord(s.text[at+1])):
			return at
		}
	}
	return s.end
}

// keepsQuoted reports whether quoted text identifies the error, such as a column name or a nested message.
func (s *lexer) keepsQuoted(from, to int) bool {
	role := s.role()
	if role&nestedMessage != 0 {
		return true
	}
	if !isName(s.text[from:to]) {
		return false
	}
	// Also keep a quotation that is the whole message (from == 1): Python reports a KeyError as just the quoted key.
	return role&identifier != 0 || bytes.HasSuffix(s.out, []byte("for key ")) ||
		from == 1 && to == len(s.text)-1 || s.isKey(to)
}

func (s *lexer) isKey(end int) bool {
	before := bytes.TrimRight(s.out, " ")
	return len(before) > 0 && strings.IndexByte("{,", before[len(before)-1]) >= 0 && strings.HasPrefix(s.text[end+1:s.end], ":")
}

func isName(text string) bool {
	if text == "" || len(text) > 64 || isDigit(text[0]) {
		return false
	}
	for i := range len(text) {
		if c := text[i]; !isWord(c) && c != '.' && c != '-' && c != '$' || c >= 0x80 {
			return false
		}
	}
	return true
}

// placeholder appends the placeholder m. Adjacent equal placeholders merge, so a list, date or decimal number
// becomes one.
func (s *lexer) placeholder(m string) {
	out := s.out
	if m == placeholderNumber {
		out = trimDate(out)
	}
	before := bytes.TrimSuffix(out, []byte(", "))
	if n := len(before); n > 0 && n == len(out) && strings.IndexByte(" ,.:-+_", out[n-1]) >= 0 {
		before = out[:n-1]
	}
	if bytes.HasSuffix(before, []byte(m)) {
		s.out = before
		return
	}
	s.out = append(out, m...)
}

// trimDate removes trailing weekday and month names, so that a date becomes a single placeholder.
func trimDate(out []byte) []byte {
	for range 2 {
		end := len(bytes.TrimRight(out, ", -"))
		if end < 3 || end == len(out) || end > 3 && isWord(out[end-4]) || !isDate(out[end-3:end]) {
			break
		}
		out = out[:end-3]
	}
	return out
}

func isDate(word []byte) bool {
	switch string(word) {
	case "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
		"Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec":
		return true
	}
	return false
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' || c >= 0x80 }

func isWord(c byte) bool { return isLetter(c) || isDigit(c) || c == '_' }

func isHex(c byte) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }

func isAddress(text string) bool {
	if len(text) < 3 || len(text) > 64 || !isHex(text[0]) {
		return false
	}
	if strings.Count(text, ".") < 3 && strings.Count(text, ":") < 2 {
		return false
	}
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	_, err := netip.ParseAddrPort(text)
	return err == nil
}
