package mask

import (
	"regexp"
	"slices"
	"strings"
)

// hideQuoted hides the values of the matching fields where no = or : ties them to their name: in XML, and in the errors of
// Jackson and pydantic.
func hideQuoted(text string, matches func(name string) bool) string {
	if strings.Contains(text, "<") {
		text = hideElements(text, matches)
	}
	if _, chain, found := strings.Cut(text, "(through reference chain: "); found {
		isMasked := func(field []string) bool { return matches(field[1]) }
		if slices.ContainsFunc(jacksonField.FindAllStringSubmatch(chain, -1), isMasked) {
			for _, form := range jacksonValues {
				text = form.ReplaceAllString(text, "${1}"+Marker+"${2}")
			}
		}
	}
	return hideInputs(text, func(before, _ string) bool { return slices.ContainsFunc(namesIn(before), matches) })
}

// hideUnnamed hides what libraries quote of a record without a field's name, so that any mask may apply to it: the token at which
// Jackson found invalid JSON, and an object whose middle pydantic left out.
func hideUnnamed(text string) string {
	if strings.Contains(text, "Unrecognized token '") {
		text = jacksonToken.ReplaceAllString(text, "${1}"+Marker+"${2}")
	}
	return hideInputs(text, func(_, value string) bool { return startsWithAny(value, "{[") && strings.Contains(value, ellipsis) })
}

// namesIn returns the words of text that may be names.
func namesIn(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c < 0x80 && c != '$' && !isNameByte(byte(c)) })
}

var (
	jacksonField = regexp.MustCompile(`\[\\*"([^"\\]+)\\*"\]`)
	jacksonToken = regexp.MustCompile(`(Unrecognized token ')[^']*(')`)
	// jacksonValues has the text around a value in its groups. Jackson escapes nothing, so only the words after it show its end.
	jacksonValues = []*regexp.Regexp{
		regexp.MustCompile(`(?s)(from String \\*").*?(\\*": )`),
		regexp.MustCompile(`(?s)( value \(\\*["']?).*?(\\*["']?\)(?:[\s;:]|\\n))`),
		regexp.MustCompile(`(from number )[^:]*(: )`),
		regexp.MustCompile(`(?s)(Text ').*?(' could not be parsed)`),
		regexp.MustCompile(`(?s)(For input string: \\*").*?(\\*"(?:\s|\\n|$))`),
	}
)

// hideInputs hides those of pydantic's input values that hides selects. before is the text since the previous one, which has the
// path of the field.
func hideInputs(text string, hides func(before, value string) bool) string {
	const start, end = ", input_value=", ", input_type="
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, start)
		if !found {
			return b.String() + text
		}
		value, _, _ := strings.Cut(rest, end)
		text = rest[len(value):]
		switch {
		case !hides(before, value):
		case startsWithAny(value, quotes): // The pattern of an error group tells quoted from other values.
			value = value[:1] + Marker + value[:1]
		default:
			value = Marker
		}
		b.WriteString(before + start + value)
	}
}

// startTag matches the start of an XML element. Its groups are the tag, the name without a namespace, and the attributes.
var startTag = regexp.MustCompile(`<((?:[\w.-]+:)?([\w.-]+))(\s[^<>]*?)?(?:/?>|$)`)

// hideElements hides the attributes and the content of the XML elements with a matching name.
func hideElements(text string, matches func(name string) bool) string {
	var b strings.Builder
	for {
		at := startTag.FindStringSubmatchIndex(text)
		if at == nil {
			return b.String() + text
		}
		head := text[:at[1]]
		text = text[at[1]:]
		if !matches(head[at[4]:at[5]]) {
			b.WriteString(head)
			continue
		}
		tag := head[at[2]:at[3]]
		if at[6] >= 0 && strings.ContainsAny(head[at[6]:at[7]], quotes) {
			head = head[:at[6]] + " " + Marker + head[at[7]:]
		}
		b.WriteString(head)
		if n := contentLength(text, tag); n > 0 && !strings.HasSuffix(head, "/>") {
			b.WriteString(Marker)
			text = text[n:]
		}
	}
}

// contentLength returns the length of the element's content at the start of text. It is 0 if a sentence only mentions the tag.
func contentLength(text, tag string) int {
	endTag := "</" + tag + ">"
	next := until(text, "<")
	hasChild := next < len(text) && strings.TrimSpace(text[:next]) == ""
	if !startsWord(text) && !hasChild && !strings.HasPrefix(text[next:], endTag) {
		return 0
	}
	end := strings.Index(text, endTag)
	switch {
	case end < 0:
		return len(text)
	case strings.Contains(text[:end], "<"+tag+">"), strings.Contains(text[:end], "<"+tag+" "):
		return strings.LastIndex(text, endTag)
	}
	return end
}
