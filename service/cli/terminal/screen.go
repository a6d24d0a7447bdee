package terminal

import (
	"io"
	"os"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
	"golang.org/x/term"
)

// Redraw replaces what a terminal shows with page, which must be escaped. It cuts the page to the size of the screen, so
// that its first lines stay visible.
func Redraw(w io.Writer, page string) error {
	var width, height int
	if f, ok := w.(*os.File); ok {
		width, height, _ = term.GetSize(int(f.Fd())) // If the size is not known, nothing is cut.
	}
	_, err := io.WriteString(w, screen(page, width, height))
	return err
}

// screen returns page, cut to the terminal's size, with the escape codes that draw it. The codes overwrite each line, because
// clearing the screen first would flicker.
func screen(page string, width, height int) string {
	const home, clearLine, clearBelow = "\x1b[H", "\x1b[K", "\x1b[J"
	lines := strings.Split(strings.TrimSuffix(page, "\n"), "\n")
	if height > 2 && len(lines) >= height {
		lines = append(lines[:height-2], "("+Count(len(lines)-height+2, "more line")+")")
	}
	for i := 0; width > 1 && i < len(lines); i++ {
		lines[i] = text.Snip(lines[i], width-1, "...")
	}
	return home + strings.Join(lines, clearLine+"\n") + clearLine + "\n" + clearBelow
}
