package pendingcmd

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

// rowsPerOutcome is how many records the result table lists for each outcome, so that successes cannot hide a few failures.
const rowsPerOutcome = 20

// results prints the outcome for each record of a cancel, release or reschedule. JSON and CSV output is streamed and
// complete.
type results struct {
	w      *bufio.Writer // remembers its first write error, which Flush returns
	output string
	action pending.Action
	count  atomic.Int64
	rows   map[pending.Outcome][][]string // the buffered rows for table output
	// retries has the positions of the first retries that wait for records that were already sent.
	retries []string
}

func newResults(w io.Writer, output string, action pending.Action) *results {
	r := &results{w: bufio.NewWriter(w), output: output, action: action, rows: map[pending.Outcome][][]string{}}
	switch output {
	case "json":
		fmt.Fprint(r.w, "{\n  \"results\": [")
	case "csv":
		_ = terminal.CSV(r.w, []string{"position", "outcome", "detail", "due", "target", "new_due", "written", "requested"}, nil)
	}
	return r
}

func (r *results) add(res pending.Result) {
	first := r.count.Add(1) == 1
	for _, at := range res.Retries {
		if len(r.retries) < rowsPerOutcome && !slices.Contains(r.retries, at.String()) {
			r.retries = append(r.retries, at.String())
		}
	}
	switch r.output {
	case "json":
		if !first {
			fmt.Fprint(r.w, ",")
		}
		fmt.Fprintf(r.w, "\n    %s", jsonLine(res))
	case "csv":
		_ = terminal.CSV(struct{ io.Writer }{r.w}, nil, [][]string{{ // The wrapper keeps csv from flushing r.w.
			res.Position.String(), string(res.Outcome), res.Detail, terminal.CSVTime(res.Due), res.Target, terminal.CSVTime(res.NewDue), res.Written.String(),
			res.Requested.String(),
		}})
	default:
		if rows := r.rows[res.Outcome]; len(rows) < rowsPerOutcome {
			r.rows[res.Outcome] = append(rows, []string{cmp.Or(res.Position.String(), "-"), r.label(res.Outcome), describe(&res)})
		}
	}
}

// label names an outcome for people. JSON and CSV have the outcome of a reschedule for a release too.
func (r *results) label(o pending.Outcome) string {
	if o == pending.Rescheduled && r.action == pending.Release {
		return "released"
	}
	return string(o)
}

func describe(r *pending.Result) string {
	switch {
	case r.Detail == "" && r.NewDue.IsZero() && !r.Requested.IsZero():
		return "copied from " + r.Requested.String()
	case !r.Outcome.Succeeded(), r.NewDue.IsZero():
		return r.Detail
	}
	text := "due " + terminal.When(r.NewDue, wall.Now())
	if !r.Written.IsZero() {
		text = fmt.Sprintf("now %s, %s", r.Written, text)
	}
	if r.Detail != "" {
		text += "; " + r.Detail
	}
	return text
}

func jsonLine(v any) []byte {
	b, _ := json.Marshal(v) // cannot fail: results have only text, numbers and times in JSON's range
	return safejson.Escape(b)
}

// finish ends the list of records, and prints the totals to the writer messages.
func (r *results) finish(sum *pending.Summary, messages io.Writer) error {
	var rows [][]string
	var counts []string
	for _, o := range slices.Sorted(maps.Keys(sum.Outcomes)) {
		rows = append(rows, r.rows[o]...)
		counts = append(counts, fmt.Sprintf("%d %s", sum.Outcomes[o], strings.ReplaceAll(r.label(o), "_", " ")))
	}
	if r.output == "json" {
		fmt.Fprintf(r.w, "\n  ],\n  \"summary\": %s\n}\n", jsonLine(sum))
	} else if len(rows) > 0 {
		_ = terminal.WrappedTable(r.w, []string{"POSITION", "OUTCOME", "DETAIL"}, rows)
		if more := r.count.Load() - int64(len(rows)); more > 0 {
			fmt.Fprintf(r.w, "and %d more; -o csv and -o json print every record\n", more)
		}
		fmt.Fprintln(r.w)
	}
	if err := r.w.Flush(); err != nil {
		return err
	}
	if sum.Untouched > 0 || len(counts) == 0 {
		counts = append(counts, fmt.Sprintf("%d not attempted", sum.Untouched))
	}
	line := strings.Join(counts, ", ")
	if sum.DryRun {
		line += " (dry run: nothing was written)"
	}
	return terminal.Lines(messages, line)
}
