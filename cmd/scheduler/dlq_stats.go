package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/deadletter"
)

func newDLQStats(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		s      selection
		output string
	)
	c := &cobra.Command{
		Use:   "stats [GROUP... | RECORD... | TOPIC...]",
		Short: "Count dead letters by topic, reason, error class, attempts and hour",
		Long: `Count dead letters by topic, reason, error class, failed attempts and hour. The output also points
out patterns, such as mostly temporary failures that longer retries would have covered.

` + selectionUsage,
		Example: `  scheduler dlq stats -c scheduler.yaml --since 24h
  scheduler dlq stats payments-dlq --state open -o json`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	outputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, d.o.Scan, time.Now())
		if err != nil {
			return err
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			stats, err := desk.Stats(ctx, f)
			if err != nil {
				return err
			}
			switch {
			case output == "json":
				return printJSON(c.OutOrStdout(), stats)
			case output == "csv":
				return printCSV(c.OutOrStdout(), []string{"by", "name", "count"}, statsRows(&stats))
			case stats.Total == 0:
				return d.printNothing(c.OutOrStdout(), "No dead letters", &f, false)
			}
			return printStats(c.OutOrStdout(), &stats, time.Now())
		})
	}
	return c
}

// count is a list of counts and what they are by.
type count struct {
	by      string
	tallies []deadletter.Tally
}

func countsOf(s *deadletter.Stats) []count {
	return []count{{"topic", s.Topics}, {"reason", s.Reasons}, {"class", s.Classes}, {"attempts", s.Attempts}}
}

func statsRows(s *deadletter.Stats) (rows [][]string) {
	for _, c := range append(countsOf(s), count{"hour", s.Hours}) {
		for _, t := range c.tallies {
			rows = append(rows, []string{c.by, t.Name, strconv.FormatInt(t.Count, 10)})
		}
	}
	return rows
}

func printStats(w io.Writer, s *deadletter.Stats, now time.Time) error {
	fmt.Fprintf(w, "%s, %d open\n\n", counted(int(s.Total), "dead letter"), s.Open)
	if err := printCounts(w, countsOf(s), s.Total); err != nil {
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
		if _, err := fmt.Fprintln(w, Wrap(a, TextWidth(w))); err != nil {
			return err
		}
	}
	return nil
}

// mostTallies is how many lines a person gets of each kind of count.
const mostTallies = 8

// printCounts puts counts of several kinds into one table. Shares are of the total.
func printCounts(w io.Writer, counts []count, total int64) error {
	var rows [][]string
	for _, c := range counts {
		by := strings.ToUpper(c.by)
		var rest int64
		for i, t := range c.tallies {
			if i >= mostTallies {
				rest += t.Count
				continue
			}
			name := t.Name
			if name == "" || c.by == "attempts" && name == "-1" {
				name = "(unknown)"
			}
			rows = append(rows, []string{by, strconv.FormatInt(t.Count, 10), share(t.Count, total), clipped(name, 70)})
			by = ""
		}
		if rest > 0 {
			rows = append(rows, []string{"", strconv.FormatInt(rest, 10), share(rest, total), fmt.Sprintf("(%d others)", len(c.tallies)-mostTallies)})
		}
	}
	return printTable(w, []string{"BY", "COUNT", "SHARE", "NAME"}, rows)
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
	// mostBars is how many bars a chart has: two days of hours. What goes further back is
	// shown by day.
	mostBars = 48
	// longestBar is how many characters the longest has.
	longestBar = 50
)

// bar is what died in a span of time.
type bar struct {
	from  time.Time
	count int64
}

// printHours draws how many died when. Hours without any are drawn as well: a gap is what
// one looks for.
func printHours(w io.Writer, hours []deadletter.Tally, now time.Time) error {
	bars, layout := barsOf(hours, now)
	var most int64
	for _, b := range bars {
		most = max(most, b.count)
	}
	if most == 0 {
		return nil
	}
	width := len(strconv.FormatInt(most, 10))
	for _, b := range bars {
		length := int((b.count*longestBar + most - 1) / most)
		line := fmt.Sprintf("%s  %*d  %s", b.from.Format(layout), width, b.count, strings.Repeat("#", length))
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " ")); err != nil {
			return err
		}
	}
	return nil
}

// barsOf gives a bar for every hour between the first and the last, or for every day
// where that would be too many. Times are those of the clock on the wall here.
func barsOf(hours []deadletter.Tally, now time.Time) ([]bar, string) {
	var found []bar
	for _, h := range hours {
		// A time that is far ahead is a record's own fault, and no reason for a year of bars.
		if t, err := time.Parse(time.RFC3339, h.Name); err == nil && t.Before(now.AddDate(0, 0, 2)) {
			found = append(found, bar{t.In(now.Location()), h.Count})
		}
	}
	if len(found) == 0 {
		return nil, ""
	}
	slices.SortFunc(found, func(a, b bar) int { return a.from.Compare(b.from) })
	if found[len(found)-1].from.Sub(found[0].from) < mostBars*time.Hour {
		return filled(found, func(t time.Time) time.Time { return t.Add(time.Hour) }), "Mon 2006-01-02 15:04"
	}
	for i := range found {
		y, m, d := found[i].from.Date()
		found[i].from = time.Date(y, m, d, 0, 0, 0, 0, now.Location())
	}
	early := found[len(found)-1].from.AddDate(0, 0, 1-mostBars)
	found = slices.DeleteFunc(found, func(b bar) bool { return b.from.Before(early) })
	return filled(found, func(t time.Time) time.Time { return t.AddDate(0, 0, 1) }), "Mon 2006-01-02"
}

// filled adds bars of the same time, and makes those that are missing in between.
func filled(found []bar, next func(time.Time) time.Time) (bars []bar) {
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
