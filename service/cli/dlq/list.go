package dlq

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

func newList(open Opener) *cobra.Command {
	var (
		d      backendFlags
		s      filterFlags
		limit  int
		output string
	)
	c := &cobra.Command{
		Use:   "list [GROUP... | RECORD... | TOPIC...]",
		Short: "List dead letters, newest first",
		Long: `List dead letters, newest first. Each row has the record's position, when it was dead-lettered (DIED),
its state, its key (<null> if it has none), the number of failed attempts (TRIES) and the error.

` + filterHelp,
		Example: `  scheduler dlq list 3f2a91c0 -c scheduler.yaml
  scheduler dlq list payments-dlq --since 1h --class SocketTimeoutException --state open
  scheduler dlq list --key order-17 --since 7d
  scheduler dlq list 3f2a91c0 --field customer.id=c9 --header tenant=acme
  scheduler dlq list --scan --payload '"account":"ada"' --brokers kafka-1:9092
  scheduler dlq list --since 3h --until 1h --limit 0 -o csv`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	command.LimitFlag(c, &limit, 50, "maximum number to list")
	command.OutputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, d.o.Scan, wall.Now())
		if err != nil {
			return err
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			l, err := d.list(ctx, backend, f, limit)
			if err != nil {
				return err
			}
			if len(l.Incidents) == 0 {
				l.Miss = dlqfilter.ExplainEmpty(ctx, backend, &f, d.miss)
				d.miss = l.Miss
			}
			switch output {
			case "json":
				return safejson.Encode(c.OutOrStdout(), l)
			case "csv":
				return terminal.CSV(c.OutOrStdout(), incidentHead, rowsOf(l.Incidents, incidentCells))
			}
			if len(l.Incidents) == 0 {
				return d.printNoMatch(c.OutOrStdout(), "No dead letters", &f, false)
			}
			if err := printIncidents(c.OutOrStdout(), l.Incidents, wall.Now()); err != nil {
				return err
			}
			return d.printListFooter(ctx, c.OutOrStdout(), backend, f, l)
		})
	}
	return c
}

func printIncidents(w io.Writer, all []deadletter.Incident, now time.Time) error {
	head := []string{"RECORD", "DIED", "STATE", "KEY", "TRIES", "ERROR"}
	rows := rowsOf(all, func(i *deadletter.Incident) []string {
		summary := cause(string(i.Reason), i.Class, cmp.Or(i.Message, i.Detail))
		return []string{i.Position.String(), ago(now.Sub(i.Died)), string(i.State), i.KeyText(), attemptsCell(i.Attempts), summary}
	})
	if slices.ContainsFunc(all, func(i deadletter.Incident) bool { return i.KeyJSON != "" }) {
		const afterKey = 4
		head = slices.Insert(head, afterKey, "DECODED KEY")
		for n := range rows {
			rows[n] = slices.Insert(rows[n], afterKey, cmp.Or(all[n].KeyJSON, "-"))
		}
	}
	return terminal.TruncatedTable(w, head, rows)
}

func attemptsCell(n int32) string {
	if n < 0 {
		return "?"
	}
	return strconv.Itoa(int(n))
}

func (d *backendFlags) printListFooter(ctx context.Context, w io.Writer, backend deadletter.Operations, f deadletter.Filter, l deadletter.Listing) error {
	if l.Next != "" {
		rest := ", and there are more"
		// Counting all matches of these searches is much slower than finding the newest.
		slowToCount := f.Text != "" || f.HasContent() && !d.o.Scan
		if !slowToCount {
			total, err := backend.Count(ctx, f)
			if err != nil {
				return err
			}
			rest = fmt.Sprintf(" of %d", total)
		}
		fmt.Fprintf(w, "\nShowing the newest %d%s: --limit 0 lists all; filter with --since, --class and other flags.\n", len(l.Incidents), rest)
	}
	fmt.Fprintln(w)
	return printSteps(w, [][2]string{{"show details", d.commandLine("show", l.Incidents[0].Position.String())}})
}
