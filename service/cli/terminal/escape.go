package terminal

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxCell is the number of characters after which Escape truncates a text.
const maxCell = 1000

// Escape makes untrusted text, such as a header value, safe for a terminal: one line,
// bounded in length, and without control characters.
func Escape(s string) string { return EscapeN(s, maxCell) }

// EscapeN is like Escape, but truncates after limit characters.
func EscapeN(s string, limit int) string {
	plain := func(c rune) bool { return c != utf8.RuneError && unicode.IsPrint(c) }
	if len(s) <= limit && strings.IndexFunc(s, func(c rune) bool { return !plain(c) }) < 0 {
		return s
	}
	var b strings.Builder
	n := 0
	for _, c := range s {
		n++
		if n > limit {
			b.WriteString("...")
			break
		}
		switch {
		case plain(c):
			b.WriteRune(c)
		case c == utf8.RuneError:
			b.WriteByte('?')
		default:
			fmt.Fprintf(&b, `\u%04x`, c)
		}
	}
	return b.String()
}

// EscapeLines is like Escape, but keeps line breaks.
func EscapeLines(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = Escape(lines[i])
	}
	return strings.Join(lines, "\n")
}

// Lines prints each line escaped.
func Lines(w io.Writer, lines ...string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, Escape(line)); err != nil {
			return err
		}
	}
	return nil
}
