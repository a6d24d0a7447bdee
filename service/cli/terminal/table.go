package terminal

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
)

const (
	columnGap = "  "
	// minLastColumn is the minimum width of a table's last column. It keeps that column readable, even if rows then overflow.
	minLastColumn = 40
	// maxAligned limits the width of a table column. A wider cell overflows, and shifts only the rest of its own row. Such a cell
	// is not truncated, because users copy record keys from tables.
	maxAligned = 100
	// wideCell is the placeholder for a cell wider than maxAligned during the layout. Escaped text never contains this character.
	wideCell = "\ue000"
)

// Table prints aligned columns, one line per row.
func Table(w io.Writer, head []string, rows [][]string) error {
	_, err := fmt.Fprintln(w, render(head, rows, Escape))
	return err
}

// TruncatedTable is Table with the last column truncated at the terminal's width.
func TruncatedTable(w io.Writer, head []string, rows [][]string) error {
	width := lastColumnWidth(lineWidth(w), head, rows)
	_, err := fmt.Fprintln(w, render(head, rows, func(s string) string { return Truncate(s, width) }))
	return err
}

// WrappedTable is like Table, but wraps the last column at the terminal's width. If a row has more cells than there are
// columns, the extra cells become further paragraphs in the last column.
func WrappedTable(w io.Writer, head []string, rows [][]string) error {
	width := lastColumnWidth(lineWidth(w)-1, head, rows)
	_, err := fmt.Fprintln(w, render(head, rows, func(s string) string { return Wrap(s, width) }))
	return err
}

// AnnotatedTable is Table with the paragraphs of notes[i] indented below row i.
func AnnotatedTable(w io.Writer, head []string, rows, notes [][]string) error {
	const indent = "  "
	width := TextWidth(w) - len(indent)
	lines := strings.Split(render(head, rows, Escape), "\n")
	for i := range notes {
		for _, note := range notes[i] {
			for line := range strings.SplitSeq(Wrap(note, width), "\n") {
				lines[i+1] += "\n" + indent + Truncate(line, width)
			}
		}
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

// render lays out a table without borders. formatLast must escape the cells of the last column.
func render(head []string, rows [][]string, formatLast func(string) string) string {
	t := table.NewWriter()
	t.SetStyle(table.Style{Box: table.BoxStyle{PaddingRight: columnGap}})
	t.SuppressTrailingSpaces()
	last := len(head) - 1
	var wide []string
	for _, cells := range append([][]string{head}, rows...) {
		var row table.Row
		for _, cell := range cells[:last] {
			cell = Escape(cell)
			if text.StringWidth(cell) > maxAligned {
				wide = append(wide, cell)
				cell = wideCell
			}
			row = append(row, cell)
		}
		var paragraphs []string
		for _, cell := range cells[last:] {
			paragraphs = append(paragraphs, formatLast(cell))
		}
		t.AppendRow(append(row, strings.Join(paragraphs, "\n")))
	}
	parts := strings.Split(t.Render(), wideCell)
	for i, cell := range wide {
		parts[i] += cell
	}
	return strings.Join(parts, "")
}

// lastColumnWidth returns the width left for the last column of a table that is total characters wide.
func lastColumnWidth(total int, head []string, rows [][]string) int {
	for i, name := range head[:len(head)-1] {
		width := len(name)
		for _, row := range rows {
			if n := text.StringWidth(Escape(row[i])); n <= maxAligned {
				width = max(width, n)
			}
		}
		total -= width + len(columnGap)
	}
	return max(total, minLastColumn)
}

// Wrap escapes s and wraps it between words. A word longer than width gets its own line and is never split (unlike in
// text.WrapSoft), because users copy topic names and settings from the output.
func Wrap(s string, width int) string {
	words := strings.Fields(Escape(s))
	if i := slices.IndexFunc(words, func(word string) bool { return text.StringWidth(word) > width }); i >= 0 {
		before := strings.Join(words[:i], " ")
		after := strings.Join(words[i+1:], " ")
		return strings.TrimSpace(Wrap(before, width) + "\n" + words[i] + "\n" + Wrap(after, width))
	}
	lines := strings.Split(text.WrapSoft(strings.Join(words, " "), width), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.Join(lines, "\n")
}

// Truncate escapes s and shortens it to at most width columns.
func Truncate(s string, width int) string { return text.Snip(Escape(s), width, "...") }
