package pendingcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

const changeHelp = `Select records by position, by filter or with --all. The command shows their number and asks before it
writes to the source topics. It exits with 1 unless every record was changed.
Your name and --reason are written with the change, and "scheduler pending show" prints them.

` + filterHelp

const rescheduleHelp = `The command appends a copy with the new time, and the scheduler that owns the partition accepts it unless
the record was sent first. The record keeps its delay-id and attempt count. Records of one source
partition that get the same time are sent in the order shown.

That needs a running scheduler. The command waits up to --timeout for one, and otherwise changes nothing.`

func newCancel() *cobra.Command {
	return newChange(pending.Cancel, nil, &cobra.Command{
		Use:   "cancel [TOPIC/PARTITION/OFFSET...]",
		Short: "Cancel pending records",
		Long: `Cancel pending records, and report for each: cancelled, already_sent, not_found or not_confirmed.

A named record that is due after more than clock.max_skew is cancelled even if no scheduler is
running. For any other record, a running scheduler must confirm the cancel. A cancel that is not
confirmed stays in the log, and takes effect if a scheduler reads it before it sends the record.

A cancel deletes no recurring schedule. With a filter by key or by content, it names the matching
schedules and the command that deletes them.

` + changeHelp,
		Example: `  scheduler pending cancel -c scheduler.yaml --name close-order-42 --reason "OPS-1204, paid by invoice"
  scheduler pending cancel -c scheduler.yaml orders-delay/0/42 orders-delay/3/7 --yes
  scheduler pending cancel -c scheduler.yaml --target newsletter --due-before 1d --dry-run
  scheduler pending cancel -c scheduler.yaml --header tenant=acme --field customer.id=c9 --dry-run`,
	})
}

func newRelease() *cobra.Command {
	return newChange(pending.Release, nil, &cobra.Command{
		Use:   "release [TOPIC/PARTITION/OFFSET...]",
		Short: "Send pending records now",
		Long:  "Make pending records due now. Pauses and rate limits still apply.\n\n" + rescheduleHelp + "\n\n" + changeHelp,
		Example: `  scheduler pending release -c scheduler.yaml --name close-order-42
  scheduler pending release -c scheduler.yaml --source orders-retry --limit 10`,
	})
}

func newReschedule() *cobra.Command {
	var at, after string
	c := &cobra.Command{
		Use:   "reschedule [TOPIC/PARTITION/OFFSET...]",
		Short: "Change the due time of pending records",
		Long:  "Change the due time of pending records.\n\n" + rescheduleHelp + "\n\n" + changeHelp,
		Example: `  scheduler pending reschedule -c scheduler.yaml --name close-order-42 --delay 2h
  scheduler pending reschedule -c scheduler.yaml --target newsletter --at 09:00 --dry-run`,
	}
	command.TimeVar(c, &at, "at", "new due time: a duration from now, "+command.TimeFormats)
	c.Flags().StringVar(&after, "delay", "", "new due time as a duration from now, such as 30m or 7d")
	return newChange(pending.Reschedule, func(now time.Time) (time.Time, error) { return parseDue(at, after, now) }, c)
}

func parseDue(at, after string, now time.Time) (time.Time, error) {
	if (at == "") == (after == "") {
		return time.Time{}, command.Usagef("give the new due time with either --at or --delay")
	}
	flag := "--at"
	text := at
	parse := pendingfilter.Due
	if at == "" {
		flag = "--delay"
		text = after
		parse = pendingfilter.DueAfter
	}
	due, err := parse(text, now)
	if err != nil {
		return due, command.Usagef("%s %w", flag, err)
	}
	return due, nil
}

// newChange sets up the flags and the RunE of the command "pending cancel", "pending release" or "pending reschedule".
// The due callback returns the records' new due time. It is nil for a command that takes no time from the user.
func newChange(action pending.Action, due func(now time.Time) (time.Time, error), c *cobra.Command) *cobra.Command {
	var (
		change = pending.Change{Action: action}
		author command.Author
		yes    bool
		output string
	)
	filter := addFilter(c)
	c.Flags().Lookup("target").Usage = "target topic; * and ? are wildcards (repeatable)"
	c.Flags().BoolVar(&change.All, "all", false, "select every pending record of every source")
	command.LimitFlag(c, &change.Limit, 0, "maximum number to change, soonest first")
	author.Add(c)
	command.DryRunFlag(c, &change.DryRun)
	command.YesFlag(c, &yes)
	c.Flags().DurationVar(&change.Timeout, "timeout", pending.DefaultTimeout, "time limit for each write and each confirmation")
	command.OutputFlag(c, &output, "csv")
	withSession(c, func(s *session, args []string) (err error) {
		now := wall.Now()
		if change.Filter, err = filter.parseForChange(now); err != nil {
			return err
		}
		if change.Positions, err = pendingfilter.Positions(args); err != nil {
			return command.Usage(err)
		}
		if change.By, change.Reason, err = author.Get(); err != nil {
			return err
		}
		if due != nil {
			if change.Due, err = due(now); err != nil {
				return err
			}
		}
		return s.change(change, yes, output)
	})
	return c
}

func (s *session) change(change pending.Change, yes bool, output string) error {
	plan, err := call(s, func(ctx context.Context, tell pending.OnRead) (*pending.Plan, error) {
		return s.Plan(ctx, change, tell)
	})
	if err != nil {
		return err
	}
	schedules := plan.SearchSchedules(s.c.Context(), s.config, command.Line(s.c))
	defer schedules.Stop()
	messages := s.c.OutOrStdout()
	if output != "table" {
		messages = s.c.ErrOrStderr()
	}
	if err := printPlan(messages, plan); err != nil {
		return err
	}
	printTimes(messages, &change, wall.Now())
	asks := plan.Matched > 0 && !yes && !change.DryRun
	if asks && plan.Changeable() == 0 {
		return command.ErrReported // The plan's notes say why.
	}
	if asks {
		printUncancelled(messages, schedules.Wait())
		if err := command.Confirm(s.c, question(&change, plan.Changeable())); err != nil {
			return err
		}
	}
	results := newResults(s.c.OutOrStdout(), output, change.Action)
	sum, err := call(s, func(ctx context.Context, _ pending.OnRead) (pending.Summary, error) {
		defer context.AfterFunc(ctx, schedules.Stop)()
		sum, err := s.Apply(ctx, plan, results.add, func(_, _ int64) {
			n := results.count.Load()
			s.progress.Show("%s %d of %d records", terminal.Bar(n, plan.Matched), n, plan.Matched)
		})
		sum.Schedules = schedules.Wait()
		return sum, err
	})
	if err := results.finish(&sum, messages); err != nil {
		return err
	}
	printRetries(messages, command.Line(s.c), &change, results.retries)
	if !asks {
		printUncancelled(messages, sum.Schedules)
	}
	switch {
	case err != nil, sum.Complete:
		return err
	case sum.Unreadable > 0:
		return command.ErrUnsearched
	}
	return command.ErrReported
}

// printRetries offers the change for the retries of the records for which it came too late.
func printRetries(w io.Writer, line pending.CommandLine, change *pending.Change, retries []string) {
	if len(retries) == 0 {
		return
	}
	args := retries
	if change.Action == pending.Reschedule {
		args = append(args, "--at", change.Due.Format(time.RFC3339))
	}
	if change.Reason != "" {
		args = append(args, "--reason", change.Reason)
	}
	text := line.Command("pending", string(change.Action), args...)
	fmt.Fprintf(w, "\nA retry still waits. To %s it, run:\n  %s\n", change.Action, terminal.EscapeN(text, len(text)))
}

func printPlan(w io.Writer, plan *pending.Plan) error {
	if len(plan.Sample) > 0 {
		if err := printRecords(w, plan.Sample, plan.Basis.At); err != nil {
			return err
		}
		if more := plan.Matched - int64(len(plan.Sample)); more > 0 {
			fmt.Fprintf(w, "and %d more\n", more)
		}
		if plan.BeyondLimit > 0 {
			fmt.Fprintf(w, "--limit selects the first %d of %d matches\n", plan.Matched, plan.Matched+plan.BeyondLimit)
		}
		fmt.Fprintln(w)
	}
	return terminal.Lines(w, plan.Basis.Notes...)
}

// printTimes prints the filter's times and the new due time in absolute form, exactly as the command will use them.
func printTimes(w io.Writer, change *pending.Change, now time.Time) {
	line := func(label string, t time.Time) {
		if !t.IsZero() {
			fmt.Fprintln(w, label, terminal.When(t, now))
		}
	}
	line("Due from", change.Filter.DueFrom)
	line("Due before", change.Filter.DueBefore)
	line("New due time:", change.Due)
}

func question(change *pending.Change, n int64) string {
	action := string(change.Action)
	text := strings.ToUpper(action[:1]) + action[1:] + " " + terminal.Count(int(n), "pending record")
	if change.Action == pending.Reschedule {
		text += " to " + terminal.When(change.Due, wall.Now())
	}
	return text + "?"
}
