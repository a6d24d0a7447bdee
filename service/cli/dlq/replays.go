package dlq

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/detail"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/api"
)

func newReplays(open Opener) *cobra.Command {
	var (
		d      backendFlags
		limit  int
		output string
	)
	c := command.Group(&cobra.Command{
		Use:   "replays",
		Short: "List past and running replays",
		Long: `List replays, newest first, with operator, start time and selection. The counts are records sent,
skipped, remaining (LEFT) and dead-lettered again (DIED AGAIN). A replay is "interrupted" 30 seconds
after its process has died. Continue it with "dlq replay --resume".

A replay is deleted once it has been inactive for dead_letters.retention, and no stored dead letter
refers to it.`,
		Example: `  scheduler dlq replays -c scheduler.yaml
  scheduler dlq replays --limit 100 -o csv
  scheduler dlq replays show 20260102-0304-k7xqm`,
	})
	d.add(c, open)
	command.LimitFlag(c, &limit, 20, "maximum number to list")
	command.OutputFlag(c, &output, "csv")
	c.RunE = func(c *cobra.Command, _ []string) error {
		limit = cmp.Or(limit, math.MaxInt32)
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			all, err := backend.Replays(ctx, limit)
			if err != nil {
				return err
			}
			if d.o.Server != "" && len(all) == api.MostListed && limit > api.MostListed {
				command.Warn(c, fmt.Sprintf("a server lists only the newest %d replays: for more, remove --server", api.MostListed))
			}
			switch {
			case output == "json":
				return safejson.Encode(c.OutOrStdout(), nonNil(all))
			case output == "csv":
				return terminal.CSV(c.OutOrStdout(), replayHead, rowsOf(all, replayCells))
			case len(all) == 0:
				_, err := fmt.Fprintln(c.OutOrStdout(), "No replays yet.")
				return err
			}
			return printReplays(c.OutOrStdout(), all, wall.Now())
		})
	}
	c.AddCommand(newReplaysShow(open))
	return c
}

var replayHead = []string{
	"id", "state", "began", "ended", "by", "selection", "to", "selected", "sent", "skipped", "left", "died_again", "note", "why", "died_again_unknown", "merged",
}

func replayCells(r *deadletter.Replay) []string {
	n := func(i int64) string { return strconv.FormatInt(i, 10) }
	return []string{
		r.ID, string(r.State), terminal.CSVTime(r.Began), terminal.CSVTime(r.Ended), r.Request.By, filterCell(&r.Request.Filter) + staleSuffix(&r.Request), targetText(r.Request.To),
		n(r.Selected), n(r.Sent), n(r.Skipped), n(r.Left), n(r.DiedAgain), r.Request.Note, r.Why, strconv.FormatBool(r.DiedAgainUnknown), n(r.Merged),
	}
}

func printReplays(w io.Writer, all []deadletter.Replay, now time.Time) error {
	var rows, notes [][]string
	for i := range all {
		r := &all[i]
		n := func(i int64) string { return strconv.FormatInt(i, 10) }
		rows = append(rows, []string{r.ID, ago(now.Sub(r.Began)), string(r.State), n(r.Sent), n(r.Skipped), n(r.Left), diedAgainText(r), r.Request.By})
		rowNotes := []string{describeSelection(&r.Request) + ", to " + targetText(r.Request.To)}
		if r.Request.Note != "" {
			rowNotes = append(rowNotes, r.Request.Note)
		}
		if r.Merged > 0 {
			rowNotes = append(rowNotes, fmt.Sprintf("%d of those sent were merged as identical", r.Merged))
		}
		if r.Why != "" {
			rowNotes = append(rowNotes, stopReason(r))
		}
		notes = append(notes, rowNotes)
	}
	return terminal.AnnotatedTable(w, []string{"REPLAY", "BEGAN", "STATE", "SENT", "SKIPPED", "LEFT", "DIED AGAIN", "BY"}, rows, notes)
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
		return "the retry topic, after " + terminal.Duration(time.Duration(t.Delay))
	case t.Retry:
		return "the retry topic"
	case t.Topic != "":
		return t.Topic
	}
	return "the consumers that miss them"
}

func newReplaysShow(open Opener) *cobra.Command {
	var (
		d      backendFlags
		output string
	)
	c := &cobra.Command{
		Use:   "show ID",
		Short: "Show the outcome of a replay",
		Long: `Show how many records a replay sent, and how many were dead-lettered again ("died again") and why. It also
counts those that have failed again and wait in a retry topic ("retrying"), and those that are snoozed.
The others are "still quiet": they have succeeded, or no consumer has finished with them yet.

It searches the retry topics for up to 5 seconds, and says so if it could not check them.`,
		Example: `  scheduler dlq replays show 20260102-0304-k7xqm -c scheduler.yaml
  scheduler dlq replays show 20260102-0304-k7xqm -o json`,
		Args: command.Args(cobra.ExactArgs(1)),
	}
	d.add(c, open)
	d.notFoundHint = d.replaysHint
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, args []string) error {
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			r, err := backend.ReplayOf(ctx, args[0])
			if err != nil {
				return err
			}
			r.Retries = new(backend.Retries(ctx, &r))
			if err := ctx.Err(); err != nil {
				return err
			}
			if output == "json" {
				return safejson.Encode(c.OutOrStdout(), r)
			}
			return d.printReplay(ctx, c.OutOrStdout(), backend, &r, wall.Now())
		})
	}
	return c
}

func (d *backendFlags) printReplay(ctx context.Context, w io.Writer, backend deadletter.Operations, r *deadletter.Replay, now time.Time) error {
	merged := ""
	if r.Merged > 0 {
		merged = strconv.FormatInt(r.Merged, 10)
	}
	retrying, snoozed := retriesText(r.Retries)
	detail.Fields(w, [][2]string{
		{"replay", r.ID},
		{"state", string(r.State)},
		{"because", cmp.Or(r.MayRepeat, r.Why)},
		{"began", terminal.Timestamp(r.Began) + ", " + terminal.Relative(r.Began.Sub(now))},
		{"by", r.Request.By},
		{"note", r.Request.Note},
		{"what", describeSelection(&r.Request)},
		{"to", targetText(r.Request.To)},
		{"precheck", r.Request.Precheck},
		{"edited", editedText(r)},
		{"selected", strconv.FormatInt(r.Selected, 10)},
		{"skipped", strconv.FormatInt(r.Skipped, 10)},
		{"left", strconv.FormatInt(r.Left, 10)},
		{"sent", strconv.FormatInt(r.Sent, 10)},
		{"  merged", merged},
		{"  died again", diedAgainText(r)},
		{"  retrying", retrying},
		{"  snoozed", snoozed},
		{"  still quiet", quietText(r)},
	})
	printEdits(w, r)
	if r.Skipped > 0 {
		if err := d.printSkipped(ctx, w, backend, r); err != nil {
			return err
		}
	}
	var steps [][2]string
	if r.DiedAgain > 0 {
		if err := printDiedAgain(ctx, w, backend, r, now); err != nil {
			return err
		}
		steps = append(steps, [2]string{"list repeat failures", d.commandLine("list", "--died-again", r.ID)})
	}
	switch {
	case r.State == deadletter.ReplayRunning, r.State == deadletter.ReplayDone:
	case r.MayRepeat != "":
		steps = append(steps, [2]string{"list what is left", d.commandLine("list", "--replay", r.ID, "--state", "open")},
			[2]string{"send it, perhaps twice", d.commandLine("replay", "--resume", r.ID, "--again")})
	case r.Left > 0, r.State == deadletter.ReplayInterrupted:
		steps = append(steps, [2]string{"resume the replay", d.commandLine("replay", "--resume", r.ID)})
	}
	if len(steps) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return printSteps(w, steps)
}

// retriesText returns the values of two fields. An empty one is not shown.
func retriesText(r *deadletter.Retries) (retrying, snoozed string) {
	if r == nil {
		return "", ""
	}
	if r.NotChecked != "" {
		return "not checked: " + r.NotChecked, ""
	}
	bound := ""
	if r.AtLeast {
		bound = "at least "
	}
	if r.Snoozed > 0 {
		snoozed = fmt.Sprint(bound, r.Snoozed)
	}
	return fmt.Sprint(bound, r.Retrying), snoozed
}

func quietText(r *deadletter.Replay) string {
	if r.DiedAgainUnknown {
		return "cannot tell: later dead letters cannot be matched by replay headers or position, so the replay limit does not cover them"
	}
	waiting := cmp.Or(r.Retries, &deadletter.Retries{})
	// A running replay may have sent more records by the time of the search.
	quiet := max(r.Sent-r.Merged-r.DiedAgain-waiting.Retrying-waiting.Snoozed, 0)
	if waiting.NotChecked != "" || waiting.AtLeast {
		return fmt.Sprintf("%d, including any that wait uncounted for a retry", quiet)
	}
	return strconv.FormatInt(quiet, 10)
}

func printDiedAgain(ctx context.Context, w io.Writer, backend deadletter.Operations, r *deadletter.Replay, now time.Time) error {
	const maxRows = 20
	l, err := backend.List(ctx, deadletter.Filter{DiedAgain: r.ID}, deadletter.Order{Most: maxRows})
	if err != nil || len(l.Incidents) == 0 {
		return err
	}
	fmt.Fprint(w, "\nDead-lettered again:\n\n")
	return printIncidents(w, l.Incidents, now)
}
