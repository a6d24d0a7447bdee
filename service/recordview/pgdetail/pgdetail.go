// Package pgdetail finds the column values in PostgreSQL's English messages about violated constraints, such as
// "Key (username)=(jane) already exists". PostgreSQL neither quotes nor escapes them, so only the words around them show
// where they end. Error group ids derive from the result. All functions are pure and run in linear time.
package pgdetail

import "strings"

// A Replacer returns the text that takes the place of a list of values. columns is empty if the message names none.
type Replacer func(columns, values string) string

// form is one way in which a message lists values: the prefix, any columns and the separator, and the values.
type form struct {
	prefix    string
	separator string // empty if the message names no columns
	// end returns the index of the parenthesis after the values, len(text) if they are truncated, or -1 if the
	// message is not PostgreSQL's.
	end func(text string) int
}

var forms = []form{
	{"Failing row contains (", "", endOfSentence},
	{"Partition key of the failing row contains (", ") = (", endOfSentence},
	{"Key (", ")=(", endOfKey},
	{") conflicts with existing key (", ")=(", endOfSentence},
	{") conflicts with key (", ")=(", endOfSentence},
}

// Replace replaces each list of values in text. It ends a truncated list with ").", like a whole row.
func Replace(text string, with Replacer) string {
	if !strings.Contains(text, "(") {
		return text
	}
	for _, f := range forms {
		text = f.replace(text, with)
	}
	return text
}

func (f form) replace(text string, with Replacer) string {
	var done []byte
	for {
		columns, rest, found := f.cut(text)
		if !found {
			break
		}
		end := f.end(rest)
		if end < 0 {
			break
		}
		values := rest[:end]
		replacement := with(columns, values)
		done = append(done, text[:len(text)-len(rest)]...)
		done = append(done, replacement...)
		text = rest[end:]
		if text == "" && replacement != values {
			text = ")."
		}
	}
	return string(done) + text
}

// cut returns the columns of the first list in text, and the text from its first value on.
func (f form) cut(text string) (columns, rest string, found bool) {
	_, rest, found = strings.Cut(text, f.prefix)
	if !found {
		return "", "", false
	}
	return strings.Cut(rest, f.separator)
}

var keyEndings = []string{
	") already exists", ") is duplicated", ") is not present in table", ") is still referenced from table",
	") is referenced from table", ") conflicts with ",
}

func endOfKey(text string) int {
	for i := range len(text) {
		if text[i] != ')' {
			continue
		}
		for _, ending := range keyEndings {
			if strings.HasPrefix(text[i:], ending) {
				return i
			}
		}
	}
	if strings.Count(text, ")") > strings.Count(text, "(") {
		return -1
	}
	return len(text)
}

// afterMessage has the characters that drivers and frameworks put directly after PostgreSQL's message.
const afterMessage = "\r\n\\\"'];"

// endOfSentence takes the last possible end, because a value may contain ")." too.
func endOfSentence(text string) int {
	const ending = ")."
	for i := strings.LastIndex(text, ending); i >= 0; i = strings.LastIndex(text[:i], ending) {
		after := text[i+len(ending):]
		if after == "" || strings.IndexByte(afterMessage, after[0]) >= 0 {
			return i
		}
	}
	return len(text)
}
