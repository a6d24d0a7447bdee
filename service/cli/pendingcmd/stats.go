package pendingcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

const (
	barWidth = 40
	topRows  = 20
)

func newStats() *cobra.Command {
	var step, output string
	c := &cobra.Command{
		Use:   "stats",
		Short: "Count pending records by source, target and due time",
		Long: `Count pending and held records by source and target, and draw a histogram of their due times. The
counts are exact. If more than a million records match, the log is read several times to bound memory.

The coming runs of recurring schedules are counted apart from the records: up to --due-before, or else
for the 48 steps or for 30 days.

` + filterHelp,
		Example: `  scheduler pending stats -c scheduler.yaml
  scheduler pending stats --target orders --due-from 23:00 --step 5m`,
		Args: command.Args(cobra.NoArgs),
	}
	filter := addFilter(c)
	c.Flags().StringVar(&step, "step", "0s", "width of 48 equal buckets, from --due-from or now; 0s widens them from a minute to weeks")
	command.OutputFlag(c, &output, "csv")
	withSession(c, func(s *session, _ []string) error {
		ms, err := command.ParseDelay(step)
		if err != nil {
			return command.Usagef("--step %w", err)
		}
		q := pending.StatsQuery{Step: time.Duration(ms) * time.Millisecond}
		if q.Filter, err = filter.parse(wall.Now()); err != nil {
			return err
		}
		stats, err := call(s, func(ctx context.Context, tell pending.OnRead) (*pending.Stats, error) { return s.Stats(ctx, q, tell) })
		switch {
		case err != nil:
			return err
		case output == "json":
			return safejson.Encode(c.OutOrStdout(), stats)
		case output == "csv":
			if err := terminal.CSV(c.OutOrStdout(), []string{"by", "name", "count"}, statsRows(stats)); err != nil {
				return err
			}
			return terminal.Lines(c.ErrOrStderr(), append(stats.Basis.Notes, runNotes(stats.Runs)...)...)
		}
		return printStats(c.OutOrStdout(), stats)
	})
	return c
}

func printStats(w io.Writer, s *pending.Stats) error {
	fmt.Fprintf(w, "%d pending: %d named, %d overdue, %d held\n", s.Pending, s.Named, s.Overdue, s.Held)
	if s.Snoozed > 0 {
		fmt.Fprintf(w, "%d snoozed, which is no failure\n", s.Snoozed)
	}
	if s.Unknown > 0 {
		fmt.Fprintf(w, "%d unknown, because their progress cannot be read\n", s.Unknown)
	}
	if s.Pending > 0 {
		fmt.Fprintf(w, "first due %s\nlast due  %s\n", terminal.When(s.NextDue, s.Basis.At), terminal.When(s.LastDue, s.Basis.At))
	}
	printRuns(w, s.Runs, s.Basis.At)
	histogramHead := []string{"DUE FROM", "WHEN", "PENDING", ""}
	if hasRuns(s) {
		histogramHead = []string{"DUE FROM", "WHEN", "PENDING", "RUNS", ""}
	}
	for _, table := range []struct {
		head []string
		rows [][]string
	}{
		{[]string{"SOURCE", "PENDING"}, countRows(s.Sources, 0)},
		{[]string{"TARGET", "PENDING"}, countRows(s.Targets, s.OtherTargets)},
		{histogramHead, histogramRows(s)},
	} {
		if len(table.rows) == 0 {
			continue
		}
		fmt.Fprintln(w)
		if err := terminal.Table(w, table.head, table.rows); err != nil {
			return err
		}
	}
	return printBasis(w, &s.Basis)
}

func countRows(counts []pending.TopicCount, others int64) (rows [][]string) {
	for i, c := range counts {
		if i < topRows {
			rows = append(rows, []string{c.Topic, itoa(c.Count)})
		} else {
			others += c.Count
		}
	}
	if others > 0 {
		rows = append(rows, []string{"(others)", itoa(others)})
	}
	return rows
}

func hasRuns(s *pending.Stats) bool { return s.Runs != nil && s.Runs.Count > 0 }

// histogramRows returns the table rows of the histogram, without the empty buckets at both ends. A bar has # for records and + for runs.
func histogramRows(s *pending.Stats) (rows [][]string) {
	isUsed := func(b pending.Bucket) bool { return b.Count+b.Runs > 0 }
	first := slices.IndexFunc(s.Histogram, isUsed)
	if first < 0 {
		return nil
	}
	buckets := s.Histogram[first:]
	for !isUsed(buckets[len(buckets)-1]) {
		buckets = buckets[:len(buckets)-1]
	}
	var most int64
	for _, b := range buckets {
		most = max(most, b.Count+b.Runs)
	}
	bar := func(mark string, n int64) string { return strings.Repeat(mark, int((n*barWidth+most-1)/most)) }
	for _, b := range buckets {
		from := "earlier"
		relative := ""
		if !b.From.IsZero() {
			from = b.From.Local().Format(time.DateTime)
			relative = terminal.Relative(b.From.Sub(s.Basis.At))
		}
		if b.Before.IsZero() {
			relative += " or later"
		}
		row := []string{from, relative, itoa(b.Count)}
		if hasRuns(s) {
			row = append(row, itoa(b.Runs))
		}
		rows = append(rows, append(row, bar("#", b.Count)+bar("+", b.Runs)))
	}
	return rows
}

func statsRows(s *pending.Stats) [][]string {
	rows := [][]string{{"total", "pending", itoa(s.Pending)}, {"total", "named", itoa(s.Named)}, {"total", "overdue", itoa(s.Overdue)}, {"total", "held", itoa(s.Held)}}
	if s.Unknown > 0 {
		rows = append(rows, []string{"total", "unknown", itoa(s.Unknown)})
	}
	if s.Snoozed > 0 {
		rows = append(rows, []string{"total", "snoozed", itoa(s.Snoozed)})
	}
	for _, c := range s.Sources {
		rows = append(rows, []string{"source", c.Topic, itoa(c.Count)})
	}
	for _, c := range s.Targets {
		rows = append(rows, []string{"target", c.Topic, itoa(c.Count)})
	}
	if s.OtherTargets > 0 {
		rows = append(rows, []string{"target", "(others)", itoa(s.OtherTargets)})
	}
	for _, b := range s.Histogram {
		rows = append(rows, []string{"due_from", terminal.CSVTime(b.From), itoa(b.Count)})
	}
	if hasRuns(s) {
		rows = append(rows, []string{"runs", "total", itoa(s.Runs.Count)})
		for _, b := range s.Histogram {
			rows = append(rows, []string{"runs_from", terminal.CSVTime(b.From), itoa(b.Runs)})
		}
	}
	return rows
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
