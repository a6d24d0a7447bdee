package mask

import (
	"regexp"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// separators join the words of a name, as camel case does.
const separators = "_- "

// wordsOf returns the normal form of a name: its words in lower case, joined by _. It splits at camel case and at any of between.
func wordsOf(name, between string) string {
	words := make([]byte, 0, len(name))
	for i := range len(name) {
		isSeparator := startsWithAny(name[i:], between)
		joined := len(words) > 0 && words[len(words)-1] == '_'
		if !joined && (isSeparator || startsCamelWord(name, i)) {
			words = append(words, '_')
		}
		if !isSeparator {
			words = append(words, name[i])
		}
	}
	return strings.ToLower(string(words))
}

// startsCamelWord reports whether a word begins at an index, as the second one does in cardNumber or APIKey.
func startsCamelWord(name string, at int) bool {
	isUpper := func(i int) bool { return name[i] >= 'A' && name[i] <= 'Z' }
	isLower := func(i int) bool { return i < len(name) && name[i] >= 'a' && name[i] <= 'z' }
	if at == 0 || !isUpper(at) {
		return false
	}
	return isLower(at-1) || startsWithAny(name[at-1:], digits) || isUpper(at-1) && isLower(at+1)
}

// glob is a name pattern. It matches by its words, and also as it is written, so that iban matches IBan.
type glob struct {
	written, words string // in lower case
	between        string // the separators of the text that it is matched with
	first          string // its first word without wildcards; looking for that is much faster than matching
}

func newGlob(pattern string) glob {
	g := glob{written: strings.ToLower(pattern), words: wordsOf(pattern, separators), between: separators}
	g.first = strings.TrimLeft(g.words, "*?_")
	g.first = g.first[:until(g.first, "*?_")]
	return g
}

// openSeparator matches a separator that does not join two given words.
var openSeparator = regexp.MustCompile(`(?:^|\*)_|_(?:$|\*)`)

// inText returns g for free text. There a space is no open separator, or card_* would hide the cause in "card declined: no funds".
func (g glob) inText() glob {
	if openSeparator.MatchString(g.words) {
		g.between = strings.TrimSpace(separators)
	}
	return g
}

// anywhere returns the glob for the texts that contain a match of g.
func (g glob) anywhere() glob {
	g.written = "*" + strings.Trim(g.written, "*") + "*"
	g.words = "*" + strings.Trim(g.words, "*") + "*"
	return g
}

func matchAny(globs []glob, text string) bool {
	lower := strings.ToLower(text)
	return slices.ContainsFunc(globs, func(g glob) bool {
		return strings.Contains(lower, g.first) && (delay.MatchGlob(g.written, lower) || delay.MatchGlob(g.words, wordsOf(text, g.between)))
	})
}

var wildcards = strings.NewReplacer(`\*`, `[\w.$-]*`, `\?`, `[\w.$-]`)

// expression returns g as a part of a regular expression that ignores case.
func (g glob) expression() string {
	literal := func(s string) string { return wildcards.Replace(regexp.QuoteMeta(s)) }
	separator := `[` + strings.ReplaceAll(g.between, "-", `\-`) + `]+`
	words := strings.Split(g.words, "_")
	var b strings.Builder
	b.WriteString(literal(g.written) + "|" + literal(words[0]))
	for _, word := range words[1:] {
		switch {
		case strings.HasPrefix(word, "*"):
			b.WriteString(`(?:` + separator + `|(?-i:[A-Z]))` + literal(word))
		case word != "" && word[0] >= 'a' && word[0] <= 'z':
			b.WriteString(`(?:` + separator + word[:1] + `|(?-i:` + strings.ToUpper(word[:1]) + `))` + literal(word[1:]))
		default:
			b.WriteString(separator + literal(word))
		}
	}
	return b.String()
}
