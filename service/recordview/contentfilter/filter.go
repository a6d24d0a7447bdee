// Package contentfilter selects records by a field of their value, a header or a text, for dead letters and pending
// records alike. It sees only what an operator may be shown. A Matcher serves one search, and is safe for concurrent use.
package contentfilter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/delay"
)

// MaxCandidates is the most records that one request of the API or the console may read for a filter.
const MaxCandidates = 100_000

// ErrTooMany is wrapped by the refusal of a request that has more than MaxCandidates.
var ErrTooMany = errors.New("the filter by content has too many candidates")

// Warning says that n dead letters could not be searched.
func Warning(n int64) string {
	const why = "deleted from Kafka, not JSON, not decodable, or withheld by dead_letters.mask"
	if n == 1 {
		return "1 dead letter could not be searched and is left out: it is " + why
	}
	return fmt.Sprintf("%d dead letters could not be searched and are left out: they are %s", n, why)
}

// Filter holds the filters by content as the user wrote them. Different paths and names are combined with AND, and the
// values of one with OR.
type Filter struct {
	Fields  []string // PATH=VALUE
	Headers []string // NAME=VALUE
	Payload string   // a part of the value
}

// IsEmpty reports whether the filter selects every record.
func (f Filter) IsEmpty() bool { return len(f.Fields) == 0 && len(f.Headers) == 0 && f.Payload == "" }

// Validate returns an error that lists every invalid field and header. It quotes no VALUE.
func (f Filter) Validate() error {
	_, _, err := f.parse()
	return err
}

// ByName groups fields or headers by what they name, for a description: those of one group are combined with OR.
func ByName(terms []string) (groups [][]string) {
	index := map[string]int{}
	for _, text := range terms {
		t, err := parseField(text)
		if err != nil { // A header's name may have any backslash.
			t, _ = parseHeader(text)
		}
		name := t.trimmed().name
		n, known := index[name]
		if !known {
			n = len(groups)
			index[name] = n
			groups = append(groups, nil)
		}
		groups[n] = append(groups[n], text)
	}
	return groups
}

// condition requires one of several values in a field or header.
type condition struct {
	name   string     // as it was written, without spaces around it
	paths  [][]string // first the path without those spaces; a header's has one element
	values map[string]bool
	survey *survey
}

func (c *condition) add(t term) {
	if !slices.ContainsFunc(c.paths, func(path []string) bool { return slices.Equal(path, t.path) }) {
		c.paths = append(c.paths, t.path)
	}
	c.values[t.value] = true
}

// scalars returns what the condition's paths lead to in valid JSON.
func (c *condition) scalars(doc []byte) [][]byte {
	found := scalarsAt(doc, c.paths[0])
	for _, path := range c.paths[1:] {
		found = append(found, scalarsAt(doc, path)...)
	}
	return found
}

func (c *condition) namesHeader(h delay.Header) bool {
	return slices.ContainsFunc(c.paths, func(path []string) bool { return path[0] == string(h.Key) })
}

func (f Filter) parse() (fields, headers []condition, err error) {
	fields, fieldErr := parseAll("field", f.Fields, parseField)
	headers, headerErr := parseAll("header", f.Headers, parseHeader)
	return fields, headers, errors.Join(fieldErr, headerErr)
}

func parseAll(kind string, texts []string, parse func(string) (term, error)) ([]condition, error) {
	var all []condition
	var errs []error
	for _, text := range texts {
		written, err := parse(text)
		t := written.trimmed()
		if err == nil {
			err = t.check()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %.60q %w", kind, t.name, err))
			continue
		}
		n := slices.IndexFunc(all, func(c condition) bool { return slices.Equal(c.paths[0], t.path) })
		if n < 0 {
			n = len(all)
			all = append(all, condition{name: t.name, values: map[string]bool{}, survey: &survey{}})
		}
		all[n].add(t)
		all[n].add(written) // A record may really have the spaces.
		all[n].add(t.unquoted())
	}
	return all, errors.Join(errs...)
}

// term is one PATH=VALUE or NAME=VALUE.
type term struct {
	name  string
	path  []string
	value string
}

// trimmed returns the term without the spaces around its name and its value. A value of only spaces stays.
func (t term) trimmed() term {
	path := slices.Clone(t.path)
	if last := len(path) - 1; last >= 0 {
		path[0] = strings.TrimLeftFunc(path[0], unicode.IsSpace)
		path[last] = strings.TrimRightFunc(path[last], unicode.IsSpace)
	}
	return term{name: strings.TrimSpace(t.name), path: path, value: cmp.Or(strings.TrimSpace(t.value), t.value)}
}

// unquoted returns the term with its value read as a JSON string, with or without quotes, because that is how values are shown.
func (t term) unquoted() term {
	for _, quoted := range []string{t.value, `"` + t.value + `"`} {
		var content string
		err := json.Unmarshal([]byte(quoted), &content)
		if err == nil && content != "" && !strings.ContainsRune(content, utf8.RuneError) {
			t.value = content
			break
		}
	}
	return t
}

func (t term) check() error {
	switch {
	// Exclusions are not offered: two of them would select everything, and one could confirm a masked value.
	case strings.HasSuffix(t.name, "!") && !strings.HasSuffix(t.name, `\!`):
		return errors.New(`has !=, but a filter cannot exclude: repeat it with each value that you want. If the name ends in !, write \!=`)
	case slices.Contains(t.path, ""):
		return errors.New("has an empty name")
	case t.value == "":
		return errors.New("has an empty value: give the value to look for after the =")
	// JSON turns every invalid byte into U+FFFD, so that character would stand for many values.
	case strings.ContainsRune(t.name, utf8.RuneError), strings.ContainsRune(t.value, utf8.RuneError):
		return errors.New("is not valid UTF-8, or has the replacement character U+FFFD: only text can be matched")
	}
	return nil
}

func parseHeader(text string) (term, error) {
	name, value, ok := strings.Cut(text, "=")
	if !ok {
		return term{name: text}, errors.New("must be NAME=VALUE, such as tenant=acme")
	}
	return term{name: name, path: []string{strings.ReplaceAll(name, `\!`, "!")}, value: value}, nil
}

// parseField splits the path at its dots. In a path, a backslash makes the next dot, =, ! or backslash part of a name.
func parseField(text string) (term, error) {
	var path []string
	var name []byte
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '=':
			return term{name: text[:i], path: append(path, string(name)), value: text[i+1:]}, nil
		case '.':
			path = append(path, string(name))
			name = nil
		case '\\':
			i++
			if i == len(text) || !strings.Contains(`.=!\`, text[i:i+1]) {
				return term{name: text[:i]}, errors.New(`has a backslash that is not part of \., \=, \! or \\`)
			}
			name = append(name, text[i])
		default:
			name = append(name, text[i])
		}
	}
	return term{name: text}, errors.New("must be PATH=VALUE, such as customer.id=c9")
}

var pathEscaper = strings.NewReplacer(`\`, `\\`, ".", `\.`, "=", `\=`, "!", `\!`)

// formatPath writes a path as parseField reads it.
func formatPath(path []string) string {
	names := make([]string, len(path))
	for i, name := range path {
		names[i] = pathEscaper.Replace(name)
	}
	return strings.Join(names, ".")
}
