package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/terminal"
)

// maxListed is the number of records above which only a summary is printed.
const maxListed = 20

func printSend(w io.Writer, r admin.SendResult, o admin.SendOptions, output string) error {
	switch {
	case output == "json":
		return safejson.Encode(w, r)
	case effectOf(o).Kind == delay.Cancels && o.Count == 1:
		return printCancels(w, r, effectOf(o).Name)
	case !o.Wait:
		return printWritten(w, r)
	}
	if len(r.Records) <= maxListed {
		if err := terminal.Table(w, []string{"WRITTEN TO", "DUE", "CAME OUT AT", "LATE", "WHERE"}, arrivalRows(r.Records)); err != nil {
			return err
		}
	}
	if r.Written > 1 {
		if len(r.Records) <= maxListed {
			fmt.Fprintln(w)
		}
		if err := printArrivals(w, r); err != nil {
			return err
		}
	}
	if r.Cancelled > 0 && r.Written > 1 {
		fmt.Fprintf(w, "\n%d were cancelled or replaced by a later record with the same name.\n", r.Cancelled)
	}
	if r.Missing > 0 {
		fmt.Fprintf(w, "\n%d did not arrive in %s or the dead-letter topic within %v of the due time.\n", r.Missing, r.Target, o.Timeout)
		fmt.Fprintln(w, `Check that a scheduler is running ("scheduler health") and reads the topic ("scheduler offsets show").`)
		if r.Trouble != "" {
			fmt.Fprintln(w, "A topic could not be read:", terminal.Escape(r.Trouble))
		}
	}
	return nil
}

func printCancels(w io.Writer, r admin.SendResult, name []byte) error {
	var lines []string
	for _, s := range r.Records {
		lines = append(lines, "cancel written to "+positionOf(s))
	}
	return terminal.Lines(w, append(lines, `It cancels the record named "`+notation.FormatKey(name)+`" if that is pending in the same partition.`)...)
}

func printWritten(w io.Writer, r admin.SendResult) error {
	if r.Written > maxListed {
		_, err := fmt.Fprintf(w, "%d records written to %s in %s\n", r.Written, r.Topic, terminal.Duration(r.Took))
		return err
	}
	var rows [][]string
	for _, s := range r.Records {
		rows = append(rows, []string{s.ID, dueCell(s.Due), relativeCell(s.Due)})
	}
	return terminal.Table(w, []string{"DELAY-ID", "DUE", "FROM NOW"}, rows)
}

func arrivalRows(records []admin.Sent) (rows [][]string) {
	for _, s := range records {
		row := []string{positionOf(s), dueCell(s.Due), "-", "-", "-"}
		switch by := s.CancelledBy; {
		case by == nil:
		case by.Effect == admin.EffectReplace:
			row[4] = "replaced by " + by.Position
		default:
			row[4] = "cancelled by " + by.Position
		}
		if a := s.Arrival; a != nil {
			row[2] = terminal.Timestamp(a.At)
			row[4] = fmt.Sprintf("%s/%d/%d", a.Topic, a.Partition, a.Offset)
			if a.Refused != nil {
				row[4] += ", " + a.Refused.Reason + ": " + a.Refused.Detail
			} else {
				row[3] = late(a.Late)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// positionOf returns a sent record's topic/partition/offset: its delay-id without the timestamp.
func positionOf(s admin.Sent) string {
	return s.ID[:strings.LastIndexByte(s.ID, '/')]
}

func printArrivals(w io.Writer, r admin.SendResult) error {
	head := []string{"WRITTEN", "CAME OUT", "DEAD LETTERS", "MISSING", "EARLY", "DUPLICATES", "P50 LATE", "P99 LATE", "MAX LATE"}
	row := []string{
		strconv.Itoa(r.Written), strconv.Itoa(r.Arrived), strconv.Itoa(r.DeadLettered), strconv.Itoa(r.Missing),
		strconv.Itoa(r.Early), strconv.Itoa(r.Duplicates), late(r.P50), late(r.P99), late(r.Max),
	}
	return terminal.Table(w, head, [][]string{row})
}

func dueCell(due time.Time) string {
	if due.IsZero() {
		return "-"
	}
	return terminal.Timestamp(due)
}

func relativeCell(due time.Time) string {
	if due.IsZero() {
		return ""
	}
	return terminal.Relative(wall.Until(due))
}

// late formats a lateness, in whole milliseconds if it is below 10 s. A negative value means early.
func late(d time.Duration) string {
	if d >= 10*time.Second || d <= -10*time.Second {
		return terminal.Duration(d)
	}
	return milliseconds(d)
}
