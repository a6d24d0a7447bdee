package terminal

import (
	"encoding/csv"
	"io"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"delay-scheduler/internal/base/notation"
)

// CSV writes the header row, unless head is nil, and then the rows. A cell that starts like a formula is prefixed
// with a quote, so that a spreadsheet does not evaluate it.
func CSV(w io.Writer, head []string, rows [][]string) error {
	out := csv.NewWriter(w)
	if head != nil {
		if err := out.Write(head); err != nil {
			return err
		}
	}
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, cell := range r {
			cells[i] = escapeCSV(cell)
		}
		if err := out.Write(cells); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}

func escapeCSV(cell string) string {
	cell = EscapeN(cell, math.MaxInt)
	first, _ := utf8.DecodeRuneInString(strings.TrimLeft(cell, " "))
	if strings.ContainsRune(notation.FormulaStarts, first) {
		return "'" + cell
	}
	return cell
}

// CSVTime formats t in UTC. It is empty for a time that is not known.
func CSVTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
