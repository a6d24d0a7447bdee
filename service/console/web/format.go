package web

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/internal/base/human"
)

// The formats of numbers and durations, which pages share with commands.
var (
	Count    = human.Count
	Short    = human.Short
	Rate     = human.Rate
	Plural   = human.Plural
	Size     = human.Size
	Percent  = human.Percent
	Duration = human.Duration
	Relative = human.Relative
)

// Text formats a string, bytes or an error for display. It escapes invalid UTF-8 and invisible
// characters, which could hide or reorder the text around them. Escaping HTML is left to the templates.
func Text(value any) string {
	s, ok := value.([]byte)
	if !ok {
		if p, isPointer := value.(*string); isPointer && p != nil {
			value = *p
		}
		s = fmt.Append(nil, value)
	}
	var b strings.Builder
	for len(s) > 0 {
		c, size := utf8.DecodeRune(s)
		switch {
		case c == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, s[0])
		case unicode.IsGraphic(c) || c == '\n' || c == '\t':
			b.WriteRune(c)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(c), "'"))
		}
		s = s[size:]
	}
	return b.String()
}

// Clip formats a value as Text does, and truncates it to limit characters.
func Clip(limit int, value any) string {
	s := Text(value)
	for i := range s {
		limit--
		if limit < 0 {
			return s[:i] + "…"
		}
	}
	return s
}
