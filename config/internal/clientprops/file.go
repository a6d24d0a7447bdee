// Package clientprops translates the properties file of a Java or librdkafka client into configuration keys.
// It keeps no state. Any part of such a file may be a secret, so its messages have line numbers and names, but no values.
package clientprops

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"
	"golang.org/x/text/encoding/charmap"

	"delay-scheduler/internal/base/textfile"
)

// The formats of a client properties file.
const (
	Java       = "java"
	Librdkafka = "librdkafka"
)

// Property is one entry of a client properties file, or one option of its sasl.jaas.config.
type Property struct {
	Name string
	Line int

	value string
	// latin1 is set if the line looks like UTF-8, but was read as ISO 8859-1.
	latin1 bool
}

const blanks = " \t\f"

var lineEnd = regexp.MustCompile("\r\n|\r|\n")

// parse reads a properties file in the given format. If format is empty, it is detected from the property names.
func parse(file, format string) ([]Property, error) {
	text := string(textfile.Decode([]byte(file)))
	hasByteOrderMark := text != file
	if strings.ContainsRune(text, 0) {
		return nil, errors.New("the file is not text: check the path, or save it as UTF-8")
	}
	java, javaErr := parseJava(text, hasByteOrderMark)
	native, nativeErr := parseLibrdkafka(text)
	if format == "" {
		format = formatOf(native)
	}
	switch {
	case format == Librdkafka:
		return native, nativeErr
	case format == Java || nativeErr != nil:
		return java, javaErr
	}
	for _, p := range native {
		if _, read := known[p.Name]; read && !hasEqual(java, p) {
			return nil, fmt.Errorf("the formats of Java and librdkafka give different values for %s (line %d), and the file could have either: "+
				"set kafka.properties_format to java or librdkafka", p.Name, p.Line)
		}
	}
	return native, nil
}

func hasEqual(list []Property, p Property) bool {
	for _, q := range list {
		if q.Line == p.Line {
			return q.Name == p.Name && trim(q.value) == p.value
		}
	}
	return false
}

// formatOf detects a file's format from property names that only Java or only librdkafka has. It returns ""
// if list has no such names, or has both kinds.
func formatOf(list []Property) (format string) {
	for _, p := range list {
		only := known[p.Name].format
		if p.Name == "bootstrap.servers" && strings.Contains(p.value, `\`) {
			only = Java // Java's Properties.store escapes colons, as in host\:9092.
		}
		switch {
		case only == "":
		case format == "":
			format = only
		case format != only:
			return ""
		}
	}
	return format
}

// trim removes leading and trailing spaces and control characters, as Kafka's Java clients do with every value.
func trim(s string) string { return strings.TrimFunc(s, func(c rune) bool { return c <= ' ' }) }

// parseLibrdkafka reads lines of name=value, without escapes or quoting. It returns the valid lines even with an error.
func parseLibrdkafka(text string) (list []Property, err error) {
	for i, line := range lineEnd.Split(text, -1) {
		line = trim(line)
		name, value, found := strings.Cut(line, "=")
		name = trim(name)
		switch {
		case line == "" || line[0] == '#':
		case !found && line[0] == '[' && strings.HasSuffix(line, "]"): // a section of an INI file
		case found && name != "" && !strings.ContainsAny(name, blanks+":"):
			list = append(list, Property{Name: name, Line: i + 1, value: trim(value)})
		case err == nil:
			err = fmt.Errorf("line %d is not name=value or a # comment: a librdkafka file has one property on each line", i+1)
		}
	}
	return list, err
}

// parseJava reads a properties file as Kafka's Java tools do, in ISO 8859-1. Unlike them, it reads UTF-8 if
// unicode is set.
//
// It joins continued lines itself, because the properties library gives no line numbers, and wrongly ends a
// value at a backslash before CR LF.
func parseJava(text string, unicode bool) (list []Property, err error) {
	lines := lineEnd.Split(text, -1)
	for i := 0; i < len(lines); i++ {
		first := i + 1
		var joined strings.Builder
		for ; i < len(lines); i++ {
			line := strings.TrimLeft(lines[i], blanks)
			if joined.Len() == 0 && (strings.HasPrefix(line, "#") || strings.HasPrefix(line, "!")) {
				break
			}
			if (len(line)-len(strings.TrimRight(line, `\`)))%2 == 0 {
				joined.WriteString(line)
				break
			}
			joined.WriteString(line[:len(line)-1])
		}
		if joined.Len() == 0 {
			continue
		}
		p, ok := javaProperty(joined.String(), unicode)
		if !ok {
			return nil, fmt.Errorf(`line %d has a \u without four hexadecimal digits: write a backslash as \\`, first)
		}
		p.Line = first
		list = append(list, p)
	}
	return list, nil
}

// escape matches a backslash escape. It captures UTF-16 surrogate pairs, which the properties library would
// decode as two invalid characters.
var escape = regexp.MustCompile(`\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})|\\.`)

// javaProperty decodes one logical line, and reports whether its escapes are valid.
func javaProperty(line string, unicode bool) (p Property, ok bool) {
	if line[0] == '=' || line[0] == ':' {
		return p, true // Java allows an empty name, but the properties library would reject it.
	}
	if !unicode {
		p.latin1 = utf8.ValidString(line) && utf8.RuneCountInString(line) != len(line)
		line, _ = charmap.ISO8859_1.NewDecoder().String(line) // Every byte is a character.
	}
	line = escape.ReplaceAllStringFunc(line, func(s string) string {
		m := escape.FindStringSubmatch(s)
		if m[1] == "" {
			return s
		}
		high, _ := strconv.ParseInt(m[1], 16, 32) // The pattern admits only digits.
		low, _ := strconv.ParseInt(m[2], 16, 32)
		return string(utf16.DecodeRune(rune(high), rune(low)))
	})
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	all, err := loader.LoadBytes([]byte(" " + line)) // The space keeps the properties library from dropping a byte order mark.
	if err != nil {
		return p, false
	}
	for name, value := range all.Map() {
		p.Name = name
		p.value = value
	}
	return p, true
}
