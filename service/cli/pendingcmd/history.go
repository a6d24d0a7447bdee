package pendingcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
)

// NewHistory returns the history command.
func NewHistory() *cobra.Command {
	var since, server, output string
	c := &cobra.Command{
		Use:   "history KEY | --name NAME | --id DELAY-ID",
		Short: "Show what happened to the records of a key",
		Long: fmt.Sprintf(`Show the delays, cancels, retries, dead letters and replays of a key, and what its pending records
wait for. A name, a delay-id or a position (orders-dlq/0/42) stands for the key of its record.
If the key is the name of a recurring schedule, it also shows the next run, or who paused it and why.

The command reads the sources, the group's commits, the dead-letter topics and the incident store,
and lists what it could not see. It changes nothing and needs no running scheduler.

To prove "sent", it looks for each record's delay-id in its target, and reads up to %d MiB for that.
"not found" and "not verified" prove nothing, and "sent" does not say that a consumer succeeded.

It shows a key's newest %d source records and %[2]d dead letters. Ctrl-C ends the search.`, history.TargetBytes>>20, history.Limit),
		Example: `  scheduler history -c scheduler.yaml order-4711
  scheduler history -c scheduler.yaml order-4711 --since 2d --key-partition-only
  scheduler history -c scheduler.yaml --name close-4711 -o json`,
		Args: command.Args(cobra.MaximumNArgs(1)),
	}
	filter := &filterFlags{flags: c.Flags()}
	filter.addIdentity(c)
	filter.addPartitions()
	command.FilterTimeVar(c, &since, "since", "read only what was written since this time: an age (1h, 7d), "+command.TimeFormats)
	c.Flags().StringVar(&server, "server", "", "URL of a running DLQ service, for replays (default: dead_letters.server); uses http.token (SCHEDULER_HTTP_TOKEN)")
	command.OutputFlag(c, &output)
	withSession(c, func(s *session, args []string) (err error) {
		if len(args) > 0 {
			if filter.form.Key != nil || filter.form.KeyHex != nil {
				return command.Usagef("the key is given twice, as the argument %q and with a flag: remove one", args[0])
			}
			filter.form.Key = &args[0]
		}
		q := history.Query{KeyOrPosition: len(args) > 0}
		if q.Filter, err = filter.parse(wall.Now()); err != nil {
			return err
		}
		if since != "" {
			if q.Since, err = notation.AgeOrTime(since, wall.Now()); err != nil {
				return command.Usagef("--since %w", err)
			}
		}
		if !c.Flags().Changed("server") {
			server = s.config.DeadLetters.Server
		}
		lookups := history.Lookups{Store: func(ctx context.Context, use func(history.Incidents) error) error {
			return admin.WithIncidents(ctx, s.config, server, use)
		}}
		t, err := call(s, func(ctx context.Context, tell pending.OnRead) (*history.Timeline, error) {
			return s.history(ctx, q, lookups, tell)
		})
		if err != nil {
			return err
		}
		if output == "json" {
			return safejson.Encode(c.OutOrStdout(), t)
		}
		return printTimeline(c.OutOrStdout(), t)
	}).TopicFlag()
	return c
}

func printTimeline(w io.Writer, t *history.Timeline) error {
	if t.Key != "" {
		fmt.Fprintf(w, "%s: ", terminal.Escape(t.Key))
	}
	fmt.Fprintf(w, "%s\n\n", terminal.Escape(t.Summary))
	if !t.Schedules.IsEmpty() {
		printSchedules(w, t.Schedules)
		fmt.Fprintln(w)
	}
	if len(t.Events) > 0 {
		head := []string{"TIME (" + t.Basis.At.Local().Format("MST") + ")", "EVENT", "RECORD", "DETAIL"}
		if err := terminal.WrappedTable(w, head, eventRows(t)); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	for _, gap := range t.Gaps {
		fmt.Fprintln(w, terminal.Wrap("Not seen: "+gap.String(), terminal.TextWidth(w)))
	}
	fmt.Fprintln(w, terminal.Wrap(t.Scope(), terminal.TextWidth(w)))
	return printBasis(w, &t.Basis)
}

func eventRows(t *history.Timeline) (rows [][]string) {
	for _, e := range t.Events {
		when := shortTime(e.Time, t.Basis.At)
		if note := e.TimeNote(); note != "" {
			when += " (" + note + ")"
		}
		detail := e.Detail
		if !e.Due.IsZero() {
			detail = strings.TrimPrefix(detail+"; due "+shortTime(e.Due, t.Basis.At), "; ")
		}
		if !e.FoundTimestamp.IsZero() {
			detail += ", timestamp " + shortTime(e.FoundTimestamp, t.Basis.At)
		}
		rows = append(rows, []string{when, e.Label(), e.Position.String(), cmp.Or(detail, "-")})
	}
	return rows
}

// shortTime formats a local time. It leaves out the date and the zone if they are those of now.
func shortTime(t, now time.Time) string {
	differs := func(layout string) bool { return t.Local().Format(layout) != now.Local().Format(layout) }
	switch {
	case t.IsZero():
		return "-"
	case differs("MST"):
		return t.Local().Format(time.DateTime + " MST")
	case differs(time.DateOnly):
		return t.Local().Format(time.DateTime)
	}
	return t.Local().Format(time.TimeOnly)
}

// printHistoryHint names the command that tells what became of a record and of the others with its key.
func printHistoryHint(w io.Writer, r *pending.Record) {
	if r.DelayID != "" {
		fmt.Fprintf(w, "\nFor the outcome of each record with this key, run: scheduler history --id %s\n", r.DelayID)
	}
}
