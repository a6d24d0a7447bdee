package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/deadletter"
)

func newDLQReplays(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		most   int
		output string
	)
	c := group(&cobra.Command{
		Use:   "replays",
		Short: "List past and running replays",
		Long: `List replays, newest first, with operator, start time and selection. The counts are records sent,
skipped, remaining (LEFT) and dead-lettered again (DIED AGAIN). Replay history never expires.`,
		Example: `  scheduler dlq replays -c scheduler.yaml
  scheduler dlq replays --max 100 -o csv
  scheduler dlq replays show 20260102-0304-k7xqm`,
	})
	d.add(c, open)
	c.Flags().IntVar(&most, "max", 20, "maximum number to list")
	outputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if most < 1 {
			return usageError{fmt.Errorf("--max is %d, must be at least 1", most)}
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			all, err := desk.Replays(ctx, most)
			if err != nil {
				return err
			}
			switch {
			case output == "json":
				return printJSON(c.OutOrStdout(), listed(all))
			case output == "csv":
				return printCSV(c.OutOrStdout(), replayHead, rowsOf(all, replayCells))
			case len(all) == 0:
				_, err := fmt.Fprintln(c.OutOrStdout(), "No replays yet.")
				return err
			}
			return printReplays(c.OutOrStdout(), all, time.Now())
		})
	}
	c.AddCommand(newDLQReplaysShow(open))
	return c
}

func (d *deskFlags) listReplays() string { return d.call("replays") + " lists the replays" }

var replayHead = []string{
	"id", "state", "began", "ended", "by", "selection", "to", "selected", "sent", "skipped", "left", "died_again", "note", "why", "died_again_unknown",
}

func replayCells(r *deadletter.Replay) []string {
	n := func(i int64) string { return strconv.FormatInt(i, 10) }
	return []string{
		r.ID, string(r.State), timeCell(r.Began), timeCell(r.Ended), r.Request.By, described(&r.Request.Filter), targetText(r.Request.To),
		n(r.Selected), n(r.Sent), n(r.Skipped), n(r.Left), n(r.DiedAgain), r.Request.Note, r.Why, strconv.FormatBool(r.DiedAgainUnknown),
	}
}

func printReplays(w io.Writer, all []deadletter.Replay, now time.Time) error {
	var rows, under [][]string
	for i := range all {
		r := &all[i]
		n := func(i int64) string { return strconv.FormatInt(i, 10) }
		rows = append(rows, []string{r.ID, ago(now.Sub(r.Began)), string(r.State), n(r.Sent), n(r.Skipped), n(r.Left), diedAgainText(r), r.Request.By})
		remarks := []string{described(&r.Request.Filter) + ", to " + targetText(r.Request.To)}
		if r.Request.Note != "" {
			remarks = append(remarks, r.Request.Note)
		}
		if r.Why != "" {
			remarks = append(remarks, whyStopped(r))
		}
		under = append(under, remarks)
	}
	return printRemarked(w, []string{"REPLAY", "BEGAN", "STATE", "SENT", "SKIPPED", "LEFT", "DIED AGAIN", "BY"}, rows, under)
}

func diedAgainText(r *deadletter.Replay) string {
	switch {
	case !r.DiedAgainUnknown:
		return strconv.FormatInt(r.DiedAgain, 10)
	case r.DiedAgain == 0:
		return "cannot tell"
	}
	return fmt.Sprintf("at least %d", r.DiedAgain)
}

func targetText(t deadletter.Target) string {
	switch {
	case t.Original:
		return "the original topic"
	case t.Redelivery != "":
		return "the redelivery topic of " + t.Redelivery
	case t.Retry && t.Delay > 0:
		return "the retry topic, after " + round(time.Duration(t.Delay))
	case t.Retry:
		return "the retry topic"
	case t.Topic != "":
		return t.Topic
	}
	return "the consumers that miss them"
}

func newDLQReplaysShow(open deskOpener) *cobra.Command {
	var (
		d      deskFlags
		output string
	)
	c := &cobra.Command{
		Use:   "show ID",
		Short: "Show the outcome of a replay",
		Long: `Show how many records a replay sent, how many were dead-lettered again ("died again") and why, and
how many were not ("still quiet"). Check again after the consumer has finished its retries.`,
		Example: `  scheduler dlq replays show 20260102-0304-k7xqm -c scheduler.yaml
  scheduler dlq replays show 20260102-0304-k7xqm -o json`,
		Args: usageArgs(cobra.ExactArgs(1)),
	}
	d.add(c, open)
	d.unknown = d.listReplays
	outputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			r, err := desk.ReplayOf(ctx, args[0])
			if err != nil {
				return err
			}
			if output == "json" {
				return printJSON(c.OutOrStdout(), r)
			}
			return d.printReplay(ctx, c.OutOrStdout(), desk, &r, time.Now())
		})
	}
	return c
}

func (d *deskFlags) printReplay(ctx context.Context, w io.Writer, desk deadletter.Desk, r *deadletter.Replay, now time.Time) error {
	quiet := strconv.FormatInt(r.Sent-r.DiedAgain, 10)
	if r.DiedAgainUnknown {
		quiet = "cannot tell: later dead letters cannot be matched by replay headers or position, so the replay limit does not cover them"
	}
	facts := [][2]string{
		{"replay", r.ID},
		{"state", string(r.State)},
		{"because", r.Why},
		{"began", stamp(r.Began) + ", " + relative(r.Began.Sub(now))},
		{"by", r.Request.By},
		{"note", r.Request.Note},
		{"what", described(&r.Request.Filter)},
		{"to", targetText(r.Request.To)},
		{"precheck", r.Request.Precheck},
		{"selected", strconv.FormatInt(r.Selected, 10)},
		{"skipped", strconv.FormatInt(r.Skipped, 10)},
		{"left", strconv.FormatInt(r.Left, 10)},
		{"sent", strconv.FormatInt(r.Sent, 10)},
		{"  died again", diedAgainText(r)},
		{"  still quiet", quiet},
	}
	for _, f := range facts {
		if f[1] != "" {
			fmt.Fprintf(w, "%-13s %s\n", f[0], shown(f[1]))
		}
	}
	if r.Skipped > 0 {
		if err := d.printSkipped(ctx, w, desk, r); err != nil {
			return err
		}
	}
	var steps [][2]string
	if r.DiedAgain > 0 {
		if err := printDiedAgain(ctx, w, desk, r, now); err != nil {
			return err
		}
		steps = append(steps, [2]string{"list repeat failures", d.call("list", "--died-again", r.ID)})
	}
	if r.State == deadletter.ReplayStopped && r.Left > 0 {
		steps = append(steps, [2]string{"resume the replay", d.call("replay", "--resume", r.ID)})
	}
	if len(steps) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return printSteps(w, steps)
}

func printDiedAgain(ctx context.Context, w io.Writer, desk deadletter.Desk, r *deadletter.Replay, now time.Time) error {
	l, err := desk.List(ctx, deadletter.Filter{DiedAgain: r.ID}, deadletter.Order{Most: listMost})
	if err != nil || len(l.Incidents) == 0 {
		return err
	}
	fmt.Fprint(w, "\nDead-lettered again:\n\n")
	return printIncidents(w, l.Incidents, now)
}
