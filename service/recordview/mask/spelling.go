package mask

import (
	"regexp"
	"strings"
)

// snakeCase converts cardNumber or APIKey to card_number or api_key. changed is false if text has no such words.
func snakeCase(text string) (snake string, changed bool) {
	isUpper := func(i int) bool { return text[i] >= 'A' && text[i] <= 'Z' }
	isLower := func(i int) bool { return i < len(text) && text[i] >= 'a' && text[i] <= 'z' }
	var b strings.Builder
	copied := 0
	for i := 1; i < len(text); i++ {
		if isUpper(i) && (isLower(i-1) || startsWithAny(text[i-1:], digits) || isUpper(i-1) && isLower(i+1)) {
			b.WriteString(text[copied:i])
			b.WriteByte('_')
			copied = i
		}
	}
	if copied == 0 {
		return text, false
	}
	return strings.ToLower(b.String() + text[copied:]), true
}

var (
	// wordSeparators turns date_of_birth into the spelling of a field Date of Birth.
	wordSeparators = strings.NewReplacer("_", " ", "-", " ")
	// looseSpace matches a space that does not join two given words. Such a spelling is for the names of fields only: in free
	// text, "card *" would hide the cause in "card declined: no funds".
	looseSpace = regexp.MustCompile(`(?:^|\*) | (?:$|\*)`)
)

var wordStart = regexp.MustCompile(`_(?:[a-z]|\*)`)

// camelPattern returns the regular expression for the names in camel case that fit a pattern in snake case.
func camelPattern(snake string) string {
	var b strings.Builder
	copied := 0
	for _, at := range wordStart.FindAllStringIndex(snake, -1) {
		b.WriteString(globPattern(snake[copied:at[0]]))
		copied = at[1]
		if first := snake[at[0]+1 : at[1]]; first == "*" {
			b.WriteString(`(?:_|(?-i:[A-Z]))` + globPattern(first))
		} else {
			b.WriteString(`(?:_` + first + `|(?-i:` + strings.ToUpper(first) + `))`)
		}
	}
	return b.String() + globPattern(snake[copied:])
}

var wildcards = strings.NewReplacer(`\*`, `[\w.$-]*`, `\?`, `[\w.$-]`)

func globPattern(glob string) string { return wildcards.Replace(regexp.QuoteMeta(glob)) }
