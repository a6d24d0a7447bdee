// Package terminal formats output for people: tables, progress lines, times and counts.
// Tables escape their cells. Other untrusted text must go through Escape.
package terminal

import (
	"io"
	"os"
	"strconv"

	"golang.org/x/term"
)

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

const (
	// defaultWidth is the line width for pipes, files and terminals of unknown width.
	defaultWidth = 120
	// maxTextWidth limits the line width of prose, so that it stays readable when pasted into a chat.
	maxTextWidth = 100
)

// lineWidth returns COLUMNS if it is set, else the terminal's width.
func lineWidth(w io.Writer) int {
	if n, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && n > 0 {
		return n
	}
	if f, ok := w.(*os.File); ok {
		if n, _, err := term.GetSize(int(f.Fd())); err == nil && n > 0 {
			return n
		}
	}
	return defaultWidth
}

// TextWidth returns the width at which to wrap prose.
func TextWidth(w io.Writer) int { return min(lineWidth(w), maxTextWidth) }
