package terminal

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// How often the progress line is printed.
const (
	redrawEvery = 200 * time.Millisecond
	repeatEvery = 5 * time.Second // the interval when the output is a pipe or a file
)

// StatusLine shows how far a command has come. On a terminal it is redrawn in place; in a pipe or file, a new line is added at intervals.
// A short operation prints nothing. StatusLine is not safe for concurrent use.
type StatusLine struct {
	w       io.Writer
	live    bool
	drawn   time.Time
	visible bool
}

// NewStatusLine returns a progress line on w.
func NewStatusLine(w io.Writer) *StatusLine {
	return &StatusLine{w: w, live: IsTerminal(w), drawn: time.Now()}
}

// Show draws the line, at most once per interval.
func (p *StatusLine) Show(format string, args ...any) {
	every := repeatEvery
	if p.live {
		every = redrawEvery
	}
	if time.Since(p.drawn) < every {
		return
	}
	p.drawn = time.Now()
	if p.live {
		p.visible = true
		fmt.Fprintf(p.w, "\r\x1b[K"+format, args...)
		return
	}
	fmt.Fprintf(p.w, format+"\n", args...)
}

// Clear removes the line before something else is written.
func (p *StatusLine) Clear() {
	if p.visible {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.visible = false
	}
}

// Refresh makes the next Show draw immediately.
func (p *StatusLine) Refresh() { p.drawn = time.Time{} }

// Bar formats the fraction done/total as a progress bar with a percentage.
func Bar(done, total int64) string {
	const width = 24
	share := 1.0
	if total > 0 {
		share = min(float64(done)/float64(total), 1)
	}
	full := int(share * width)
	return fmt.Sprintf("[%s%s] %3.0f%%", strings.Repeat("#", full), strings.Repeat(".", width-full), share*100)
}
