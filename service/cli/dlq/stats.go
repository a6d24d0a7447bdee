package dlq

import (
	"cmp"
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
	"delay-scheduler/service/deadletter"
)

func newStats(open Opener) *cobra.Command {
	var (
		d      backendFlags
		s      filterFlags
		output string
	)
	c := &cobra.Command{
		Use:   "stats [GROUP... | RECORD... | TOPIC...]",
		Short: "Count dead letters by topic, reason, error class, attempts and hour",
		Long: `Count dead letters by topic, reason, error class, failed attempts and hour. The output also points
out patterns, such as mostly temporary failures that longer retries would have covered.

` + filterHelp,
		Example: `  scheduler dlq stats -c scheduler.yaml --since 24h
  scheduler dlq stats payments-dlq --state open -o json`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	command.OutputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, d.o.Scan, wall.Now())
		if err != nil {
			return err
		}
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			stats, err := backend.Stats(ctx, f)
			if err != nil {
				return err
			}
			d.unreadable = stats.Unreadable
			d.miss = cmp.Or(stats.Miss, d.miss)
			stats.Miss = d.miss
			if stats.Total == 0 {
				explainMiss(ctx, c, backend, f)
			}
			switch {
			case output == "json":
				return safejson.Encode(c.OutOrStdout(), stats)
			case output == "csv":
				return terminal.CSV(c.OutOrStdout(), []string{"by", "name", "count"}, statsRows(&stats))
			case stats.Total == 0:
				return d.printNoMatch(c.OutOrStdout(), "No dead letters", &f, false)
			}
			return printStats(c.OutOrStdout(), &stats, wall.Now())
		})
	}
	return c
}

// breakdown holds dead-letter counts grouped by one attribute, such as topic or reason.
type breakdown struct {
	by      string
	tallies []deadletter.Tally
}

func breakdowns(s *deadletter.Stats) []breakdown {
	return []breakdown{{"topic", s.Topics}, {"reason", s.Reasons}, {"class", s.Classes}, {"attempts", s.Attempts}}
}

func statsRows(s *deadletter.Stats) (rows [][]string) {
	for _, c := range append(breakdowns(s), breakdown{"hour", s.Hours}) {
		for _, t := range c.tallies {
			rows = append(rows, []string{c.by, t.Name, strconv.FormatInt(t.Count, 10)})
		}
	}
	return rows
}

func printStats(w io.Writer, s *deadletter.Stats, now time.Time) error {
	fmt.Fprintf(w, "%s, %d open\n\n", terminal.Count(int(s.Total), "dead letter"), s.Open)
	if err := printCounts(w, breakdowns(s), s.Total); err != nil {
		return err
	}
	if len(s.Hours) > 0 {
		fmt.Fprintln(w)
		if err := printHours(w, s.Hours, now); err != nil {
			return err
		}
	}
	if len(s.Advice) > 0 {
		fmt.Fprintln(w)
	}
	for _, a := range s.Advice {
		if _, err := fmt.Fprintln(w, terminal.Wrap(a, terminal.TextWidth(w))); err != nil {
			return err
		}
	}
	return nil
}

// maxBreakdownRows limits the rows that "dlq stats" prints for a category such as topic. The remaining rows are summed up.
const maxBreakdownRows = 8

// printCounts prints several breakdowns in one table. Each row shows its share of total.
func printCounts(w io.Writer, counts []breakdown, total int64) error {
	var rows [][]string
	for _, c := range counts {
		by := strings.ToUpper(c.by)
		var rest int64
		for i, t := range c.tallies {
			if i >= maxBreakdownRows {
				rest += t.Count
				continue
			}
			name := t.Name
			if name == "" || c.by == "attempts" && name == "-1" {
				name = "(unknown)"
			}
			if c.by != bySkipReason { // A reason ends with its cause, so it is printed whole.
				name = terminal.Truncate(name, 70)
			}
			rows = append(rows, []string{by, strconv.FormatInt(t.Count, 10), share(t.Count, total), name})
			by = ""
		}
		if rest > 0 {
			rows = append(rows, []string{"", strconv.FormatInt(rest, 10), share(rest, total), fmt.Sprintf("(%d others)", len(c.tallies)-maxBreakdownRows)})
		}
	}
	return terminal.Table(w, []string{"BY", "COUNT", "SHARE", "NAME"}, rows)
}

func share(n, total int64) string {
	if total == 0 {
		return ""
	}
	percent := float64(n) * 100 / float64(total)
	if percent > 0 && percent < 1 {
		return "<1 %"
	}
	return fmt.Sprintf("%.0f %%", percent)
}

const (
	// maxBars limits the chart to two days of hourly bars. A longer period gets one bar per day.
	maxBars = 48
	// maxBarWidth is the length of the longest bar, in characters.
	maxBarWidth = 50
)

// bar counts the dead letters of one hour or day.
type bar struct {
	from  time.Time
	count int64
}

// printHours charts dead letters over time. It includes empty hours so that gaps show.
func printHours(w io.Writer, hours []deadletter.Tally, now time.Time) error {
	bars, layout := barsOf(hours, now)
	var peak int64
	for _, b := range bars {
		peak = max(peak, b.count)
	}
	if peak == 0 {
		return nil
	}
	width := len(strconv.FormatInt(peak, 10))
	for _, b := range bars {
		length := int((b.count*maxBarWidth + peak - 1) / peak)
		line := fmt.Sprintf("%s  %*d  %s", b.from.Format(layout), width, b.count, strings.Repeat("#", length))
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " ")); err != nil {
			return err
		}
	}
	return nil
}

// barsOf returns the chart's bars and the time layout of their labels. There is one bar per local hour, or one per day
// if there would be more than maxBars.
func barsOf(hours []deadletter.Tally, now time.Time) ([]bar, string) {
	var found []bar
	for _, h := range hours {
		// Ignore timestamps far in the future, which would stretch the chart.
		if t, err := time.Parse(time.RFC3339, h.Name); err == nil && t.Before(now.AddDate(0, 0, 2)) {
			found = append(found, bar{t.In(now.Location()), h.Count})
		}
	}
	if len(found) == 0 {
		return nil, ""
	}
	slices.SortFunc(found, func(a, b bar) int { return a.from.Compare(b.from) })
	if found[len(found)-1].from.Sub(found[0].from) < maxBars*time.Hour {
		return fillGaps(found, func(t time.Time) time.Time { return t.Add(time.Hour) }), "Mon 2006-01-02 15:04"
	}
	for i := range found {
		y, m, d := found[i].from.Date()
		found[i].from = time.Date(y, m, d, 0, 0, 0, 0, now.Location())
	}
	early := found[len(found)-1].from.AddDate(0, 0, 1-maxBars)
	found = slices.DeleteFunc(found, func(b bar) bool { return b.from.Before(early) })
	return fillGaps(found, func(t time.Time) time.Time { return t.AddDate(0, 0, 1) }), "Mon 2006-01-02"
}

// fillGaps merges bars of the same period and inserts empty ones for missing periods.
func fillGaps(found []bar, next func(time.Time) time.Time) (bars []bar) {
	for t := found[0].from; len(found) > 0; t = next(t) {
		b := bar{from: t}
		for len(found) > 0 && found[0].from.Before(next(t)) {
			b.count += found[0].count
			found = found[1:]
		}
		bars = append(bars, b)
	}
	return bars
}
