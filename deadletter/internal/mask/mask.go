// Package mask hides sensitive values by name, in JSON and in free text. A Mask is immutable and
// safe for concurrent use.
package mask

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/deadletter/internal/pgdetail"
	"delay-scheduler/delay"
)

// Mask is a set of case-insensitive name patterns with * and ?. A nil Mask hides nothing.
type Mask struct {
	names      []string
	within     []string         // the name patterns with * on both sides, to match a substring
	assignment *regexp.Regexp   // matches a masked name and the separator before its value
	opaque     map[string]bool  // the names of one record's bytes fields that are hidden too; see ForValue
	errorParts delay.ErrorParts // hidden in every record
}

// New compiles patterns. It returns nil if there are none.
func New(patterns []string) *Mask {
	var m Mask
	var names []string
	for _, p := range patterns {
		p = strings.ToLower(p)
		if p == "" {
			continue
		}
		m.names = append(m.names, p)
		m.errorParts |= errorPartsOf(p)
		m.within = append(m.within, "*"+strings.Trim(p, "*")+"*")
		names = append(names, strings.NewReplacer(`\*`, `[\w.$-]*`, `\?`, `[\w.$-]`).Replace(regexp.QuoteMeta(p)))
	}
	if len(names) == 0 {
		return nil
	}
	name := `(?:` + strings.Join(names, "|") + `)`
	assigned := `(?:^|[^\w]|\\[nrt])` + name + `\\*["']?\]?\s*(?:=>|[:=])`
	paired := `[\[(,]\s*[\[(]\s*b?\\*["']` + name + `\\*["'],` // in a list of pairs: [('card', '4242')]
	m.assignment = regexp.MustCompile(`(?i)(?:` + assigned + `|` + paired + `)\s*`)
	return &m
}

// Matches reports whether the value of a header or field is masked.
func (m *Mask) Matches(name string) bool { return m != nil && matchAny(m.names, name) }

// OccursIn reports whether text contains the name of a field that must be hidden, even one that is written with \u escapes.
func (m *Mask) OccursIn(text string) bool {
	if m == nil {
		return false
	}
	// Unescape repeatedly: JSON that is nested in a JSON string is escaped once more for each level.
	for range maxStringDepth {
		if matchAny(m.within, text) {
			return true
		}
		plain := unescape(text)
		if plain == text {
			return false
		}
		text = plain
	}
	return true
}

func matchAny(globs []string, text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(globs, func(glob string) bool { return delay.MatchGlob(glob, text) })
}

var escaped = regexp.MustCompile(`\\+u[0-9a-fA-F]{4}`)

// unescape decodes \u escapes, which could disguise a name in JSON.
func unescape(text string) string {
	if !strings.Contains(text, `\u`) {
		return text // Skip the regexp, which is much slower.
	}
	return escaped.ReplaceAllStringFunc(text, func(e string) string {
		n, _ := strconv.ParseUint(e[len(e)-4:], 16, 32)
		return string(rune(n))
	})
}

// Key masks a record key. A JSON key is masked field by field and then cut to limit bytes. Any other key is
// either kept or hidden entirely.
func (m *Mask) Key(key []byte, limit int) []byte {
	if m.WithholdsKey(key) != "" {
		return []byte(maskedValue)
	}
	if m != nil && LooksLikeJSON(key) {
		if text, masked, _ := m.JSON(key, math.MaxInt, ""); masked {
			return []byte(text[:min(len(text), limit)])
		}
	}
	return key
}

// Redact hides assigned values in free text, such as card=4242, "card": "4242" or PostgreSQL's Key (card)=(4242).
// Redacting its result changes nothing.
func (m *Mask) Redact(text string) string { return m.redact(text, valueScanner.replacement) }

var lineJoiner = strings.NewReplacer("\r", " ", "\n", " ")

// redactLines is like Redact, for text whose lines will be joined. A value still ends where its line did.
func (m *Mask) redactLines(text string) string {
	return m.redact(text, func(s valueScanner, rest string) string {
		return s.replacement(lineJoiner.Replace(rest[:min(len(rest), maxFieldStart)]))
	})
}

func (m *Mask) redact(text string, replacement func(s valueScanner, rest string) string) string {
	if !m.OccursIn(text) {
		return text
	}
	text = pgdetail.Replace(text, m.redactColumns)
	var b strings.Builder
	var enclosing string
	for {
		at := m.assignment.FindStringIndex(text)
		if at == nil {
			break
		}
		before := text[:at[1]]
		enclosing = openingsIn(enclosing + before)
		scanner := m.newValueScanner(before[at[0]:], enclosing)
		text = scanner.skip(text[at[1]:])
		b.WriteString(before)
		b.WriteString(replacement(scanner, text))
	}
	b.WriteString(text)
	return b.String()
}

// redactColumns hides all values of a key if one of its columns is masked, because a value may contain the separator.
func (m *Mask) redactColumns(columns, values string) string {
	names := strings.FieldsFunc(columns, func(r rune) bool { return strings.ContainsRune(` ,():"'\`, r) })
	if slices.ContainsFunc(names, m.Matches) {
		return "***"
	}
	return values
}
