package fingerprint

import (
	"bytes"
	"net/http"
	"strconv"
	"strings"
)

// inChunk is true for the bytes that can be part of a word, path, address or time in an error message.
var inChunk = func() (in [256]bool) {
	for c := range in {
		in[c] = isWord(byte(c)) || strings.IndexByte("-.:/@%+&~$#\\'", byte(c)) >= 0
	}
	return in
}()

// chunk reads one word, path, address or time (up to the next space, bracket or quote), and appends its pattern to s.out.
func (s *lexer) chunk() {
	end := s.pos
	for end < s.end && inChunk[s.text[end]] {
		end++
	}
	if i := strings.Index(s.text[s.pos:end], "://"); i > 0 {
		s.segment(s.pos + i)
		s.url()
		return
	}
	for !isWord(s.text[end-1]) {
		end-- // Leave out trailing punctuation. The first byte is a word character, so the loop ends.
	}
	for s.pos < end {
		to := end
		if i := strings.IndexByte(s.text[s.pos:end], '/'); i >= 0 {
			to = s.pos + i
		}
		s.segment(to)
		if to < end {
			s.out = append(s.out, '/')
			s.pos++
		}
	}
}

// url converts a URL, from its :// on, to its pattern. It keeps the host and path except for ids, and drops
// credentials, query and fragment.
func (s *lexer) url() {
	s.out = append(s.out, "://"...)
	s.pos += len("://")
	end := s.pos + until(s.text[s.pos:s.end], " \t\r\n\"'`<>(){}|,")
	for end > s.pos && strings.IndexByte(".:;!]", s.text[end-1]) >= 0 {
		end--
	}
	pathEnd := s.pos + until(s.text[s.pos:end], "?#")
	s.pos += strings.LastIndexByte(s.text[s.pos:s.pos+until(s.text[s.pos:pathEnd], "/")], '@') + 1
	for s.pos < pathEnd {
		to := s.pos + until(s.text[s.pos:pathEnd], "/")
		if strings.IndexByte(s.text[s.pos:to], '%') >= 0 {
			s.placeholder(placeholderNumber)
			s.pos = to
		}
		s.segment(to)
		if to < pathEnd {
			s.out = append(s.out, '/')
			s.pos++
		}
	}
	if pathEnd < end {
		s.out = append(s.out, "?"+placeholderText...)
	}
	s.pos = end
	s.remember("http") // Treat a number after the URL as a possible HTTP status.
}

// until returns the index of the first of chars, or len(text).
func until(text, chars string) int {
	if i := strings.IndexAny(text, chars); i >= 0 {
		return i
	}
	return len(text)
}

// segment appends the pattern of the text up to index end, which has no slash. IP and e-mail addresses become placeholders.
func (s *lexer) segment(end int) {
	if isAddress(s.text[s.pos:end]) {
		s.placeholder(placeholderIP)
		s.pos = end
		return
	}
	if i := strings.IndexByte(s.text[s.pos:end], '@'); i > 0 {
		s.email(s.pos+i, end)
	}
	for s.pos < end {
		to := s.pos
		for to < end && (isWord(s.text[to]) || s.text[to] == '-' || s.text[to] == '\'') {
			to++
		}
		s.word(to)
		for s.pos < end && !isWord(s.text[s.pos]) {
			s.out = append(s.out, s.text[s.pos])
			s.pos++
		}
	}
}

// email replaces the e-mail address around the @ at index at with a placeholder, if there is such an address.
func (s *lexer) email(at, end int) {
	from := at
	to := at + 1
	for from > s.pos && (isWord(s.text[from-1]) || strings.IndexByte(".%+-", s.text[from-1]) >= 0) {
		from--
	}
	for to < end && (isWord(s.text[to]) || s.text[to] == '-' || s.text[to] == '.') {
		to++
	}
	dot := strings.LastIndexByte(s.text[at:to], '.')
	if from == at || dot < 2 || !isLetter(s.text[min(at+dot+1, to-1)]) {
		return
	}
	if from > s.pos {
		s.segment(from)
	}
	s.placeholder(placeholderEmail)
	s.pos = to
}

// word converts one word (letters and digits, joined by - or _) to its pattern. It replaces UUIDs, ids and numbers.
func (s *lexer) word(end int) {
	for s.pos < end {
		if isUUID(s.text[s.pos:end]) {
			s.placeholder(placeholderNumber)
			s.pos += uuidLength
			continue
		}
		to := s.pos
		for to < end && s.text[to] != '-' && s.text[to] != '_' {
			to++
		}
		if to > s.pos && s.part(s.text[s.pos:to]) {
			s.pos = end
			return
		}
		s.pos = to
		for s.pos < end && (s.text[s.pos] == '-' || s.text[s.pos] == '_') {
			s.out = append(s.out, s.text[s.pos])
			s.pos++
		}
	}
}

// part appends the pattern of one part of a word, between - and _ separators. It returns true if the part looks
// like a random id. The caller then drops the rest of the word, because the id may continue after a separator.
func (s *lexer) part(text string) bool {
	digits := 0
	transitions := 0
	hex := true
	before := false
	for i := range len(text) {
		digit := isDigit(text[i])
		if digit {
			digits++
		}
		if i > 0 && digit != before {
			transitions++
		}
		hex = hex && isHex(text[i])
		before = digit
	}
	letters := len(text) - digits
	afterAt := len(s.out) > 0 && s.out[len(s.out)-1] == '@' // a hash code follows the @ in Java's Object@1b6d3586
	switch {
	case s.isCode(text, digits):
		s.out = append(s.out, text...)
		s.lastLen = 0
	case digits == 0 && !(hex && (afterAt || letters >= 8)):
		s.out = append(s.out, text...)
		s.remember(text)
	case letters == 0 || hex && letters+digits >= 6:
		s.placeholder(placeholderNumber)
	default:
		noun := strings.TrimRight(text, "0123456789")
		if len(noun) == letters && nouns[strings.ToLower(noun)] {
			s.out = append(s.out, noun...)
			s.placeholder(placeholderNumber)
			return false
		}
		s.placeholder(placeholderNumber)
		return len(text) >= 6 && transitions > 1
	}
	return false
}

const uuidLength = len("01234567-0123-0123-0123-0123456789ab")

func isUUID(text string) bool {
	if len(text) < uuidLength || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return false
	}
	for i := range uuidLength {
		if !isHex(text[i]) && text[i] != '-' {
			return false
		}
	}
	return true
}

// role says what kind of token a keyword introduces, such as an error code after "errno".
type role uint8

const (
	code          role = 1 << iota // a number of up to three digits follows, such as an exit code
	status                         // an HTTP status follows
	longCode                       // a code of up to five characters follows, such as an SQLSTATE
	identifier                     // the name of a column, field or the like follows
	nestedMessage                  // a quoted error message follows
	filler                         // a word such as "is": the keyword before it still applies
)

var roles = map[string]role{
	"is": filler, "was": filler, "of": filler,
	"code": code | identifier, "status": code | identifier, "exit": code, "signal": code, "rc": code, "statuscode": code,
	"http": status, "response": status, "returned": status, "error": status | nestedMessage,
	"errno": longCode, "winerror": longCode, "sqlstate": longCode, "sqlcode": longCode, "ora": longCode, "errorcode": longCode | identifier,
	"message": nestedMessage, "msg": nestedMessage, "detail": nestedMessage, "details": nestedMessage, "reason": nestedMessage, "description": nestedMessage,
	"column": identifier, "table": identifier, "relation": identifier, "constraint": identifier, "index": identifier, "schema": identifier, "enum": identifier,
	"field": identifier, "property": identifier, "attribute": identifier, "parameter": identifier, "argument": identifier, "header": identifier,
	"method": identifier, "function": identifier, "class": identifier, "type": identifier, "module": identifier, "variable": identifier,
	"keyerror": identifier, "reading": identifier, "setting": identifier, "topic": identifier,
}

// nouns are the words that stay in a pattern when digits follow directly: order42 becomes order<n>. Other
// letters before digits may be part of an id, and are replaced.
var nouns = func() map[string]bool {
	m := map[string]bool{}
	for noun := range strings.FieldsSeq(`account batch broker client customer device event file host int invoice item job
		message node order partition payment pod product queue request row server session shard step task tenant test
		thread ticket topic transaction uint user utf worker`) {
		m[noun] = true
	}
	return m
}()

func (s *lexer) role() role { return roles[string(s.lastWord[:s.lastLen])] }

// maxFiller is the length of the longest word that is ignored between a keyword and its value, as in "status was 503".
const maxFiller = len("was")

// remember saves a word in s.lastWord, because a keyword such as "errno" decides whether the next number stays in
// the pattern. Filler words such as "was" are ignored. A word that is too long to save clears s.lastWord.
func (s *lexer) remember(word string) {
	if len(word) <= maxFiller && roles[word]&filler != 0 {
		return
	}
	s.lastLen = 0
	if len(word) <= len(s.lastWord) {
		for i := range len(word) {
			s.lastWord[i] = word[i]
			if word[i] >= 'A' && word[i] <= 'Z' {
				s.lastWord[i] |= 0x20
			}
		}
		s.lastLen = len(word)
	}
}

// isCode reports whether text is a status or error code.
func (s *lexer) isCode(text string, digits int) bool {
	if digits == 0 || len(text) > 5 {
		return false
	}
	if digits == 3 && len(text) == 3 && s.isStatus(text) {
		return true
	}
	switch r := s.role(); {
	case r&longCode != 0:
		return true
	case r&code != 0:
		return digits == len(text) && digits <= 3
	case r&status != 0:
		return digits == len(text) && digits == 3 && text[0] >= '1' && text[0] <= '5'
	}
	return false
}

// isStatus reports whether the message starts with an HTTP status, as in "503 Service Unavailable"
// or "[503] during". Other leading numbers are counts.
func (s *lexer) isStatus(number string) bool {
	before, bracket := bytes.CutSuffix(s.out, []byte("["))
	if len(before) > 0 && !bytes.HasSuffix(before, []byte("Exception: ")) && !bytes.HasSuffix(before, []byte("Error: ")) {
		return false
	}
	n, _ := strconv.Atoi(number) // The caller checked the digits.
	phrase, _, _ := strings.Cut(http.StatusText(n), " ")
	rest := strings.ToLower(s.text[s.pos+len(number) : min(s.pos+40, s.end)])
	if phrase == "" {
		return false
	}
	return bracket && strings.HasPrefix(rest, "] ") || strings.HasPrefix(rest, " "+strings.ToLower(phrase)) ||
		strings.HasPrefix(rest, " server error") || strings.HasPrefix(rest, " client error") || strings.HasPrefix(rest, ` {"`)
}
