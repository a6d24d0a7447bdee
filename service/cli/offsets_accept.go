package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

type acceptFlags struct {
	topics  []string
	overdue string
	since   string
	author  command.Author
	force   bool
	yes     bool
	dryRun  bool
	wait    time.Duration
	output  string
}

func newOffsetsAccept() *cobra.Command {
	var a acceptFlags
	c := &cobra.Command{
		Use:   "accept",
		Short: "Send or drop held records that may already have been delivered",
		Long: `Send or drop held records. The scheduler holds records when it cannot tell whether they were
already delivered. It holds:

  - overdue records that the last checkpoint lacks, if the commit expired after a crash or under exactly-once;
  - overdue records, if the group has no commit and the log is older than the offset retention;
  - overdue records, if the group has no commit and another scheduler group has read the partition;
  - the records that another program has read on a retry topic, if the group is new to that topic;
  - overdue records, if a mirror copied the commit from another cluster;
  - overdue records, if the commit's records in the progress topic are gone and it has no usable horizon;
  - all records that were read, if the rules have changed too. --overdue drop keeps those not due yet;
  - the whole log, if it ends before the committed offset and leader epochs do not explain why;
  - carried copies from another topic id or partition, as in a mirror, whenever they are due.
    --overdue drop keeps those that are not due yet.

Choose --overdue send, --overdue drop or --since TIME. The decision is committed to the consumer
group <group.id>-accepted. The scheduler applies it within seconds, or at its next start.
Your name and --reason go to the group <group.id>-accepted-by, and "scheduler offsets show" prints them.

Without --force, --since refuses to drop records that may have waited for a pause or a rate limit.
It cannot tell which records waited for a failing target: choose a time before the failure.`,
		Example: `  scheduler offsets accept -c scheduler.yaml --overdue drop
  scheduler offsets accept -c scheduler.yaml --since 2026-01-02T15:04:05Z --topic orders-delay --yes`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringArrayVar(&a.topics, "topic", nil, "only held records of this topic (repeatable)")
	c.Flags().StringVar(&a.overdue, "overdue", "", "action for all held records: send or drop")
	command.Choices(c, "overdue", "send", "drop")
	command.PastVar(c, &a.since, "since", "send records due at or after this time and drop the rest: an age (1h), "+command.TimeFormats)
	c.Flags().BoolVar(&a.force, "force", false, "let --since drop records that may have waited for a pause or a rate limit")
	a.author.Add(c)
	command.YesFlag(c, &a.yes)
	command.DryRunFlag(c, &a.dryRun)
	c.Flags().DurationVar(&a.wait, "wait", 30*time.Second, "how long to wait for the scheduler to apply the decision; 0 does not wait (also --timeout)")
	command.OutputFlag(c, &a.output)
	c.RunE = func(c *cobra.Command, _ []string) error { return a.run(c, s) }
	return c
}

// from returns the cut-off time, in epoch ms, that --overdue or --since selects. Of the records that wait for the operator's
// decision, those due before the cut-off are dropped, and the others are sent.
func (a *acceptFlags) from(now time.Time) (int64, error) {
	switch {
	case (a.overdue == "") == (a.since == ""):
		return 0, command.Usagef("pass exactly one of --overdue send, --overdue drop or --since TIME")
	case a.overdue == "send":
		return 0, nil
	case a.overdue == "drop":
		return offset.Everything, nil
	case a.overdue != "":
		return 0, command.Usagef("--overdue is %q, must be send or drop", a.overdue)
	}
	t, err := command.ParsePast(a.since, now)
	if err != nil {
		return 0, command.Usagef("--since %w", err)
	}
	return t.UnixMilli(), nil
}

func (a *acceptFlags) run(c *cobra.Command, s *command.Config) error {
	since, err := a.from(wall.Now())
	if err != nil {
		return err
	}
	by, reason, err := a.author.Get()
	if err != nil {
		return err
	}
	cfg, err := s.Load()
	if err != nil {
		return err
	}
	ctx, _, release := command.Signals(c.Context())
	defer release()
	held, err := admin.Held(ctx, cfg, a.topics)
	if err != nil {
		return err
	}
	held = slices.DeleteFunc(held, func(h admin.HeldPartition) bool { return h.Decided })
	if len(held) == 0 {
		if a.output == "json" {
			return safejson.Encode(c.OutOrStdout(), []admin.HeldPartition{})
		}
		_, err := fmt.Fprintf(c.OutOrStdout(), "group %s holds nothing\n", cfg.Group.ID)
		return err
	}
	warnings, err := admin.WarnOfPauses(ctx, cfg, held, admin.Choice{Since: since, Now: wall.Now()})
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		command.Warn(c, warning)
	}
	if a.dryRun {
		return a.print(c, held)
	}
	if len(warnings) > 0 && a.since != "" && !a.force {
		return errors.New("nothing was decided, because --since may drop records that were never sent: " +
			"pass an earlier time or --overdue send, which can repeat records, or --force to drop them")
	}
	if !a.yes {
		if err := printHeld(c.ErrOrStderr(), held); err != nil {
			return err
		}
		if err := command.Confirm(c, a.question(held, since)); err != nil {
			return err
		}
	}
	if err := admin.Accept(ctx, cfg, held, admin.Choice{Since: since, Now: wall.Now(), By: by, Reason: reason}); errors.Is(err, admin.ErrUnrecorded) {
		command.Warn(c, err.Error())
	} else if err != nil {
		return err
	}
	left := held
	if a.wait > 0 {
		ctx, cancel := context.WithTimeout(ctx, a.wait)
		defer cancel()
		p := terminal.NewStatusLine(c.ErrOrStderr())
		left, err = admin.AwaitAccepted(ctx, cfg, held, func(left int) { p.Show("%d partitions to go", left) })
		p.Clear()
		if err != nil {
			return err
		}
	}
	return a.report(c, held, left)
}

// question returns the prompt that confirms sending or dropping the records. It counts offsets, because an exact count of the
// affected records would require reading them from Kafka.
func (a *acceptFlags) question(held []admin.HeldPartition, since int64) string {
	offsets := 0
	for _, h := range held {
		offsets += int(max(h.Below-h.From, 0))
	}
	records := fmt.Sprintf("the held records among %s in %s", terminal.Count(offsets, "offset"), terminal.Count(len(held), "partition"))
	switch a.overdue {
	case "send":
		return "Send " + records + "?"
	case "drop":
		return "Drop " + records + "?"
	}
	return fmt.Sprintf("Of %s, send those due since %s and drop the rest?", records, terminal.Timestamp(time.UnixMilli(since)))
}

func (a *acceptFlags) print(c *cobra.Command, held []admin.HeldPartition) error {
	if a.output == "json" {
		return safejson.Encode(c.OutOrStdout(), held)
	}
	return printHeld(c.OutOrStdout(), held)
}

// report prints whether each partition has applied the operator's decision to send or drop its held records. left lists the
// partitions that have not. That is no error: the decision is stored in Kafka, and will be applied later.
func (a *acceptFlags) report(c *cobra.Command, held, left []admin.HeldPartition) error {
	for i := range held {
		held[i].Decided = !slices.ContainsFunc(left, func(l admin.HeldPartition) bool {
			return l.Topic == held[i].Topic && l.Partition == held[i].Partition
		})
	}
	if err := a.print(c, held); err != nil {
		return err
	}
	if len(left) > 0 && a.output != "json" {
		fmt.Fprintf(c.OutOrStdout(), "\nThe decision is saved. %d partitions have not applied it yet; their current or next scheduler will.\n", len(left))
	}
	return nil
}

func printHeld(w io.Writer, held []admin.HeldPartition) error {
	var rows [][]string
	for _, h := range held {
		due := "any time"
		state := "held"
		if h.CopiesOnly {
			due = "any time, only copies from another log"
		} else if h.DueBy != nil {
			due = "until " + terminal.Timestamp(*h.DueBy)
		}
		if h.Decided {
			state = "carried out"
		}
		rows = append(rows, []string{fmt.Sprintf("%s/%d", h.Topic, h.Partition), fmt.Sprintf("%d to %d", h.From, h.Below-1), due, state})
	}
	return terminal.Table(w, []string{"PARTITION", "OFFSETS", "DUE", "STATE"}, rows)
}
