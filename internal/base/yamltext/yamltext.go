// Package yamltext finds the typing errors in a YAML file that the YAML parser reports without a useful cause,
// quotes strings for such a file, and converts JSON to YAML. It has no state.
package yamltext

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/internal/base/textfile"
)

// maxMistakes is the most mistakes reported for one file. A file with more is probably not YAML.
const maxMistakes = 100

// Mistake is a typing error in the file. Its text never quotes the line, which may hold a secret.
type Mistake struct {
	Line int
	Text string
}

var (
	// inert matches quoted text and comments, where any character is legal.
	inert     = regexp.MustCompile(`(^|[\s\[{,:])("(?:[^"\\]|\\.)*"|'(?:[^']|'')*')|(^|\s)#.*`)
	tabIndent = regexp.MustCompile(`^[ -]*\t\s*\S`)
	anchor    = regexp.MustCompile(`&([\w-]+)`)
	// indicator matches a YAML value that begins with a reserved character, such as * or @.
	indicator = regexp.MustCompile("(?:^\\s*|-\\s+|:\\s+|[\\[{,]\\s*)([*@%`])([^\\s,\\]}]*)")
	// flowReference matches ${ inside a YAML [...] or {...} collection, where an unquoted brace ends the value.
	flowReference = regexp.MustCompile(`(?:^|\s)[\[{].*\$\{`)
)

// CodeLines returns the lines of a file without quoted text and comments.
func CodeLines(text []byte) []string {
	all := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.Decode(text)))
	lines := strings.Split(all, "\n")
	for i, line := range lines {
		if utf8.ValidString(line) {
			lines[i] = inert.ReplaceAllString(line, "$1")
		}
	}
	return lines
}

// SyntaxMistakes finds the usual causes of a YAML error, to give a line and a fix where the YAML parser does not.
func SyntaxMistakes(lines []string) (found []Mistake) {
	anchors := map[string]bool{}
	for i, line := range lines {
		for _, m := range anchor.FindAllStringSubmatch(line, -1) {
			anchors[m[1]] = true
		}
		if text := syntaxMistake(line, anchors); text != "" && len(found) < maxMistakes {
			found = append(found, Mistake{i + 1, text})
		}
	}
	return found
}

func syntaxMistake(line string, anchors map[string]bool) string {
	if !utf8.ValidString(line) {
		return "the line is not UTF-8: save the file as UTF-8"
	}
	if text := Lookalike(line); text != "" {
		return text
	}
	if strings.HasPrefix(strings.TrimSpace(line), "```") {
		return "the line is a Markdown code fence: delete it"
	}
	if tabIndent.MatchString(line) {
		return "the line is indented with a tab: use spaces"
	}
	for _, m := range indicator.FindAllStringSubmatch(line, -1) {
		switch {
		case m[1] != "*" && !strings.HasPrefix(line, "%YAML"):
			return "a value that begins with a symbol needs quotes: put it in single quotes"
		case m[1] == "*" && !anchors[m[2]]:
			return `YAML reads an unquoted * as an alias: put the value in quotes, as in "*-delay"`
		}
	}
	if flowReference.MatchString(line) {
		return `${NAME} needs quotes inside [...] or {...}: write "${NAME}"`
	}
	return ""
}

// Lookalikes finds Unicode characters, such as typographic quotes, that were meant as YAML syntax but are read as text.
func Lookalikes(lines []string) (found []Mistake) {
	for i, line := range lines {
		if text := Lookalike(line); text != "" && len(found) < maxMistakes {
			found = append(found, Mistake{i + 1, text})
		}
	}
	return found
}

// Lookalike describes the first character in s that resembles an ASCII one, as pasted from a word processor, or returns "".
func Lookalike(s string) string {
	for _, c := range s {
		var what, fix string
		switch {
		case c < utf8.RuneSelf:
			continue
		case c == '\u00a0' || c == '\u202f':
			what = "a non-breaking space"
			fix = "replace it with a plain space"
		case unicode.IsSpace(c):
			what = "a Unicode space"
			fix = "replace it with a plain space"
		case unicode.Is(unicode.Cf, c):
			what = "an invisible character"
			fix = "delete it"
		case unicode.Is(unicode.Quotation_Mark, c):
			what = "a typographic quote"
			fix = `replace it with " or '`
		case unicode.Is(unicode.Dash, c):
			what = "a typographic dash"
			fix = "replace it with -"
		case c == '：' || c == '，':
			what = "full-width punctuation"
			fix = "replace it with : or ,"
		default:
			continue
		}
		return fmt.Sprintf("found %s (%U): %s", what, c, fix)
	}
	return ""
}
