package clientprops

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// module is the login module of a sasl.jaas.config.
type module struct {
	class   string
	options []option
}

type option struct {
	name, value string
	// attached is set if no space precedes the option's name. The name may then be part of a password that
	// contains an unescaped quote, so errors must not print it.
	attached bool
}

// token is a piece of a JAAS configuration: a word, a quoted string, an equals sign or a semicolon.
type token struct {
	text     string
	symbol   bool
	attached bool // no space precedes the token
}

// These patterns split a JAAS configuration into tokens as Kafka does with Java's StreamTokenizer, except
// that a word may begin with a digit.
var (
	jaasSpace  = regexp.MustCompile(`^(?:[\x00- ]|//[^\r\n]*|/\*(?s:.*?)\*/)+`)
	jaasWord   = regexp.MustCompile(`^[\w$.\x{a0}-\x{10ffff}-]+`)
	jaasQuoted = regexp.MustCompile(`^(?:"(?:[^"\\\r\n]|\\(?s:.))*"|'(?:[^'\\\r\n]|\\(?s:.))*')`)
	jaasEscape = regexp.MustCompile(`\\(?:[0-3][0-7]{2}|[0-7]{1,2}|(?s:.))`)
)

// parseJAAS parses a sasl.jaas.config value: CLASS FLAG NAME=VALUE ... ; Its errors never quote the text,
// which may hold a password.
func parseJAAS(text string) (m module, err error) {
	tokens, err := tokenize(text)
	if err != nil {
		return m, err
	}
	flags := []string{"required", "requisite", "sufficient", "optional"}
	if len(tokens) < 2 || tokens[0].symbol || !slices.Contains(flags, strings.ToLower(tokens[1].text)) {
		return m, errors.New("it must begin with the class of a login module and the word required, without quotes around the whole")
	}
	m.class = tokens[0].text
	tokens = tokens[2:]
	for len(tokens) > 0 && !tokens[0].is(";") {
		if len(tokens) < 3 || tokens[0].symbol || !tokens[1].is("=") || tokens[2].symbol {
			return module{}, fmt.Errorf(`option %d is not name="value"; %s`, len(m.options)+1, quoteAdvice)
		}
		m.options = append(m.options, option{tokens[0].text, tokens[2].text, tokens[0].attached})
		tokens = tokens[3:]
	}
	switch len(tokens) {
	case 0:
		return module{}, errors.New("it must end with a semicolon; if it has several lines, end all but the last with a backslash and no space")
	case 1:
		return m, nil
	}
	return module{}, errors.New("text follows the semicolon: want one login module")
}

const quoteAdvice = `in the file, write a quote inside a value as \\"`

func (t token) is(symbol string) bool { return t.symbol && t.text == symbol }

func tokenize(text string) (tokens []token, err error) {
	for rest := text; ; {
		space := jaasSpace.FindString(rest)
		rest = rest[len(space):]
		if rest == "" {
			return tokens, nil
		}
		t := token{attached: space == ""}
		written := ""
		switch rest[0] {
		case '=', ';':
			written = rest[:1]
			t.text = written
			t.symbol = true
		case '"', '\'':
			written = jaasQuoted.FindString(rest)
			if written == "" {
				return nil, errors.New("a quote is not closed; " + quoteAdvice)
			}
			t.text = jaasEscape.ReplaceAllStringFunc(written[1:len(written)-1], unescape)
		default:
			written = jaasWord.FindString(rest)
			if written == "" {
				return nil, fmt.Errorf(`character %d is a symbol outside quotes: write each value as "value"`, utf8.RuneCountInString(text[:len(text)-len(rest)])+1)
			}
			t.text = written
		}
		tokens = append(tokens, t)
		rest = rest[len(written):]
	}
}

func unescape(s string) string {
	s = s[1:]
	if code, err := strconv.ParseUint(s, 8, 8); err == nil {
		return string(rune(code))
	}
	if i := strings.Index("abfnrtv", s); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return s
}
