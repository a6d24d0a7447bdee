package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"delay-scheduler/deadletter"
)

func newDLQList(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		s      selection
		most   int
		output string
	)
	c := &cobra.Command{
		Use:   "list [GROUP... | RECORD... | TOPIC...]",
		Short: "List dead letters, newest first",
		Long: `List dead letters, newest first. Each row has the record's position, when it was dead-lettered (DIED),
its state, its key (<null> if it has none), the number of failed attempts (TRIES) and the error.

` + selectionUsage,
		Example: `  scheduler dlq list 3f2a91c0 -c scheduler.yaml
  scheduler dlq list payments-dlq --since 1h --class SocketTimeoutException --state open
  scheduler dlq list --key order-17 --since 7d
  scheduler dlq list --scan --payload '"account":"ada"' --brokers kafka-1:9092
  scheduler dlq list --since 3h --until 1h --max 0 -o csv`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	c.Flags().IntVar(&most, "max", 50, "maximum number to list; 0 lists all")
	outputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, d.o.Scan, time.Now())
		if err != nil {
			return err
		}
		if most < 0 {
			return usageError{fmt.Errorf("--max is %d, must not be negative", most)}
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			l, err := d.listedOf(ctx, desk, f, most)
			if err != nil {
				return err
			}
			switch output {
			case "json":
				return printJSON(c.OutOrStdout(), l)
			case "csv":
				return printCSV(c.OutOrStdout(), incidentHead, rowsOf(l.Incidents, incidentCells))
			}
			if len(l.Incidents) == 0 {
				return d.printNothing(c.OutOrStdout(), "No dead letters", &f, false)
			}
			if err := printIncidents(c.OutOrStdout(), l.Incidents, time.Now()); err != nil {
				return err
			}
			return d.printRest(ctx, c.OutOrStdout(), desk, f, l)
		})
	}
	return c
}

// pageMost is how many incidents are asked for at a time. Where topics are read for each
// page anew, it is better to have all of them in memory.
const (
	pageMost     = 1000
	pageMostScan = 1_000_000
)

// eachPage goes through up to so many (0: all) of what a filter selects, the newest first.
func (d *deskFlags) eachPage(ctx context.Context, desk deadletter.Desk, f deadletter.Filter, most int, do func(deadletter.Listing) error) error {
	page := pageMost
	if d.o.Scan {
		page = pageMostScan
	}
	for left, after := most, ""; ; {
		ask := page
		if most > 0 {
			ask = min(page, left)
		}
		l, err := desk.List(ctx, f, deadletter.Order{After: after, Most: ask})
		if err != nil {
			return err
		}
		if err := do(l); err != nil {
			return err
		}
		left, after = left-len(l.Incidents), l.Next
		if after == "" || most > 0 && left <= 0 {
			return nil
		}
	}
}

// listedOf is a listing of up to so many.
func (d *deskFlags) listedOf(ctx context.Context, desk deadletter.Desk, f deadletter.Filter, most int) (deadletter.Listing, error) {
	l := deadletter.Listing{Incidents: []deadletter.Incident{}}
	err := d.eachPage(ctx, desk, f, most, func(page deadletter.Listing) error {
		l.Incidents = append(l.Incidents, page.Incidents...)
		l.Next = page.Next
		return nil
	})
	return l, err
}

// printIncidents has a line for each, cut where the terminal ends.
func printIncidents(w io.Writer, all []deadletter.Incident, now time.Time) error {
	const keyMost = 24
	head := []string{"RECORD", "DIED", "STATE", "KEY", "TRIES", "ERROR"}
	rows := rowsOf(all, func(i *deadletter.Incident) []string {
		summary := cause(string(i.Reason), i.Class, cmp.Or(i.Message, i.Detail))
		return []string{i.Position.String(), ago(now.Sub(i.Died)), string(i.State), clipped(keyText(i.Key), keyMost), attemptsCell(i.Attempts), summary}
	})
	return TruncatedTable(w, head, rows)
}

func attemptsCell(n int32) string {
	if n < 0 {
		return "?"
	}
	return strconv.Itoa(int(n))
}

// keyText is a key as people see it: a text, or hex if it is none.
func keyText(key []byte) string {
	switch {
	case key == nil:
		return "<null>"
	case len(key) == 0:
		return "<empty>"
	case utf8.Valid(key) && strings.IndexFunc(string(key), func(c rune) bool { return !unicode.IsPrint(c) }) < 0:
		return string(key)
	}
	return "0x" + hex.EncodeToString(key)
}

// printRest says how many there are beside those that are listed, and how to see one.
func (d *deskFlags) printRest(ctx context.Context, w io.Writer, desk deadletter.Desk, f deadletter.Filter, l deadletter.Listing) error {
	if l.Next != "" {
		rest := ", and there are more"
		if f.Text == "" { // To count those with a text takes much longer than to find the newest.
			total, err := desk.Count(ctx, f)
			if err != nil {
				return err
			}
			rest = fmt.Sprintf(" of %d", total)
		}
		fmt.Fprintf(w, "\nShowing the newest %d%s: --max 0 lists all; filter with --since, --class and other flags.\n", len(l.Incidents), rest)
	}
	fmt.Fprintln(w)
	return printSteps(w, [][2]string{{"show details", d.call("show", l.Incidents[0].Position.String())}})
}

// printNothing says what was looked at in vain, and what to try.
func (d *deskFlags) printNothing(w io.Writer, nothing string, f *deadletter.Filter, resolvedHidden bool) error {
	where := "in the store"
	switch {
	case d.o.Scan:
		where = "in the topics"
	case d.o.Server != "":
		where = "in the store of " + d.o.Server
	}
	fmt.Fprintf(w, "%s %s: looked for %s.\n", nothing, where, shown(described(f)))
	var tries []string
	if !selectsAll(f) {
		tries = append(tries, "Try fewer filters or a longer period (--since 7d).")
	}
	if resolvedHidden {
		tries = append(tries, "Resolved groups are shown with --all.")
	}
	if !resolvedHidden && !selectsAll(f) {
		tries = append(tries, d.whatThereIs())
	}
	if !d.o.Scan {
		tries = append(tries, "The DLQ service fills the store (scheduler dlq run, or dead_letters.enabled); --scan reads the topics directly.")
	}
	for _, t := range tries {
		if _, err := fmt.Fprintln(w, t); err != nil {
			return err
		}
	}
	return nil
}
