package demo

import (
	"fmt"
	"io"
	"time"
)

// view prints a demo's progress. On a terminal it redraws one status line. Otherwise it adds a line at intervals.
type view struct {
	out          io.Writer
	live         bool
	every        time.Duration // the interval between lines when out is not a terminal
	began, drawn time.Time
}

// draw prints the status line. The text must be under 73 characters, because a wrapped line cannot be redrawn.
func (v *view) draw(format string, args ...any) {
	now := time.Now()
	if v.live {
		fmt.Fprintf(v.out, "\r\x1b[K%s%s", v.since(now), fmt.Sprintf(format, args...))
		return
	}
	if now.Sub(v.drawn) >= v.every {
		v.drawn = now
		fmt.Fprintf(v.out, "%s%s\n", v.since(now), fmt.Sprintf(format, args...))
	}
}

// say prints an event on its own line.
func (v *view) say(format string, args ...any) {
	if v.live {
		fmt.Fprint(v.out, "\r\x1b[K")
	}
	fmt.Fprintf(v.out, "%s%s\n", v.since(time.Now()), fmt.Sprintf(format, args...))
}

func (v *view) since(now time.Time) string {
	return fmt.Sprintf("%4.1fs  ", now.Sub(v.began).Seconds())
}

// finish ends the status line, so that it stays on the terminal.
func (v *view) finish() {
	if v.live {
		fmt.Fprintln(v.out)
	}
}
