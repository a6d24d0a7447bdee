package pendingcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

func newList() *cobra.Command {
	var (
		q      pending.Query
		output string
	)
	c := &cobra.Command{
		Use:   "list",
		Short: "List pending records, soonest first",
		Long: `List pending and held records, soonest first. The command reads each source partition from its
committed offset to its end. If a partition's progress cannot be read, its records are listed as
unknown. Nothing is changed.

If nothing has the --key, --name or --id, the command says what the log shows of such records.

` + filterHelp,
		Example: `  scheduler pending list -c scheduler.yaml
  scheduler pending list --brokers kafka-1:9092 --key order-42
  scheduler pending list --target orders --due-before 1h --limit 1000 -o csv`,
		Args: command.Args(cobra.NoArgs),
	}
	filter := addFilter(c)
	command.LimitFlag(c, &q.Limit, pending.DefaultLimit, "maximum number to list")
	c.Flags().StringVar(&q.Cursor, "cursor", "", "continue after the page that printed this cursor")
	command.OutputFlag(c, &output, "csv")
	withSession(c, func(s *session, _ []string) (err error) {
		if q.Filter, err = filter.parse(wall.Now()); err != nil {
			return err
		}
		isText := output != "json" && output != "csv"
		var schedules *pending.Search[pending.Schedules]
		if isText && q.Cursor == "" {
			schedules = s.SearchSchedules(c.Context(), q.Filter, command.Line(s.c))
			defer schedules.Stop()
		}
		l, err := call(s, func(ctx context.Context, tell pending.OnRead) (*pending.Listing, error) {
			return s.listPages(ctx, q, tell)
		})
		if err != nil {
			return err
		}
		if err := printListing(c, l, output); err != nil {
			return err
		}
		printMatching(c.OutOrStdout(), schedules.Wait(), command.Line(s.c).ListSchedules(&q.Filter))
		if isText && identifies(&q.Filter) {
			fmt.Fprintln(c.OutOrStdout(), "\nFor sent, cancelled and dead-lettered records too, run scheduler history with the same key, name or id.")
		}
		return nil
	})
	return c
}

// listPages returns up to q.Limit pending records, or all if q.Limit is 0. Each page of pending.MaxLimit records costs one read
// of the source topics.
func (s *session) listPages(ctx context.Context, q pending.Query, tell pending.OnRead) (*pending.Listing, error) {
	limit := cmp.Or(q.Limit, math.MaxInt)
	all := []pending.Record{}
	for {
		q.Limit = min(limit-len(all), pending.MaxLimit)
		l, err := s.List(ctx, q, tell)
		if err != nil {
			return nil, err
		}
		all = append(all, l.Records...)
		if l.Next == "" || len(all) >= limit {
			l.Records = all
			return l, nil
		}
		q.Cursor = l.Next
	}
}

func printListing(c *cobra.Command, l *pending.Listing, output string) (err error) {
	w := c.OutOrStdout()
	switch {
	case output == "json":
		return safejson.Encode(w, l)
	case output == "csv":
		err = printRecordsCSV(w, l.Records)
		w = c.ErrOrStderr()
	case len(l.Records) == 0:
		_, err = fmt.Fprintln(w, "no pending record matches")
	default:
		err = printRecords(w, l.Records, l.Basis.At)
	}
	if err != nil {
		return err
	}
	if err := printMiss(w, l.Miss); err != nil {
		return err
	}
	if l.Next != "" {
		fmt.Fprintf(w, "\nThere are more: repeat the command with --cursor %s\n", l.Next)
	}
	if output == "csv" {
		return terminal.Lines(w, l.Basis.Notes...)
	}
	return printBasis(w, &l.Basis)
}

// printMiss explains why no pending record matched the filter. If the log has several records with the requested key, name or id,
// it also lists them with their states.
func printMiss(w io.Writer, m *pending.Miss) error {
	if m == nil {
		return nil
	}
	lines := []string{"", m.Summary}
	for _, seen := range m.Records {
		for _, e := range seen.Changes {
			lines = append(lines, fmt.Sprintf("%s: %s %s", seen.Record.Position, e.Action, detail.Change(e)))
		}
	}
	if err := terminal.Lines(w, lines...); err != nil || len(m.Records) < 2 {
		return err
	}
	var rows [][]string
	for _, seen := range m.Records {
		rows = append(rows, []string{seen.Record.Position.String(), seen.Record.State.Label(), cmp.Or(seen.Record.PrintedName(), "-"), seen.Why()})
	}
	fmt.Fprintln(w)
	return terminal.WrappedTable(w, []string{"POSITION", "STATE", "NAME", "DETAIL"}, rows)
}

func printRecords(w io.Writer, records []pending.Record, now time.Time) error {
	rows := make([][]string, len(records))
	for i := range records {
		r := &records[i]
		state := string(r.State)
		if r.Snoozed {
			state += ", " + r.PrintedSnoozes()
		}
		if r.Refused != "" {
			state += ", " + r.Refused
		}
		if r.Expired {
			state += ", expired"
		}
		if r.Carried {
			state += ", carried"
		}
		if r.Rescheduled {
			state += ", rescheduled"
		}
		rows[i] = []string{r.Position.String(), terminal.Timestamp(r.Due), terminal.Relative(r.Due.Sub(now)), state, r.Target, r.PrintedKey(), cmp.Or(r.PrintedName(), "-")}
	}
	head := []string{"POSITION", "DUE", "WHEN", "STATE", "TARGET", "KEY", "NAME"}
	if slices.ContainsFunc(records, func(r pending.Record) bool { return r.KeyJSON != "" }) {
		head = append(head, "DECODED KEY")
		for i := range rows {
			rows[i] = append(rows[i], cmp.Or(records[i].KeyJSON, "-"))
		}
	}
	return terminal.Table(w, head, rows)
}

func printRecordsCSV(w io.Writer, records []pending.Record) error {
	rows := make([][]string, len(records))
	for i := range records {
		rows[i] = recordCells(&records[i])
	}
	return terminal.CSV(w, recordHead, rows)
}

var recordHead = []string{
	"position", "state", "due", "target", "key", "key_encoding", "key_truncated", "name", "name_encoding", "refused", "timestamp", "expires", "attempt", "size",
	"delay_id", "carried", "key_text", "name_text", "expired", "snoozed", "snoozes",
}

func recordCells(r *pending.Record) []string {
	key := ""
	encoding := "null"
	if r.Key != nil {
		key = *r.Key
		encoding = string(r.KeyEncoding)
	}
	return []string{
		r.Position.String(), string(r.State), terminal.CSVTime(r.Due), r.Target, key, encoding, strconv.FormatBool(r.KeyTruncated), r.Name, string(r.NameEncoding),
		r.Refused, terminal.CSVTime(r.Timestamp), terminal.CSVTime(r.Expires), strconv.Itoa(int(r.Attempt)), strconv.Itoa(r.Size),
		r.DelayID, strconv.FormatBool(r.Carried), r.PrintedKey(), r.PrintedName(), strconv.FormatBool(r.Expired), strconv.FormatBool(r.Snoozed), strconv.Itoa(r.Snoozes),
	}
}
