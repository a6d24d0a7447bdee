package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/targets"
)

// targetsTimeout limits a targets command, not counting the time that it waits for the schedulers to confirm the change.
const targetsTimeout = time.Minute

func newTargets() *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:   "targets",
		Short: "List, pause and resume the topics that records are sent to",
		Example: `  scheduler targets list -c scheduler.yaml
  scheduler targets pause orders -c scheduler.yaml --reason migration
  scheduler targets resume orders -c scheduler.yaml`,
	})
	c.AddCommand(newTargetsList(), newTargetsPause(), newTargetsResume())
	return c
}

func newTargetsList() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "list",
		Short: "Show the targets with their backlogs, failures, pauses and rate limits",
		Long: `Show the targets that have pending records, fail, are paused or match targets.limits, and the
business topics of the sources. Pauses are read from Kafka, and rate limits from this command's
configuration. Backlogs and failures cover the whole group. They come from the members' reports, as
in "scheduler status", and are left out if no scheduler reports. The table has the 20 tenants that
were paused last, and -o csv or -o json has them all.

The exit code is 1 if a pause is not in force, and 3 if the ACLs hide the pauses.`,
		Example: `  scheduler targets list -c scheduler.yaml
  scheduler targets list -c scheduler.yaml -o json`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	command.OutputFlag(c, &output, "csv")
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error {
		service, err := targets.NewService(cfg, zap.NewNop())
		if err != nil {
			return err
		}
		defer service.Close()
		ctx, cancel := command.Context(c, targetsTimeout)
		defer cancel()
		brief, cancelRead := context.WithTimeout(ctx, statusTimeout)
		defer cancelRead()
		list, err := service.ListWith(ctx, readGroup(brief, cfg), true)
		if err != nil {
			return err
		}
		command.Warn(c, list.Warnings...)
		if output == "json" {
			return cmp.Or(safejson.Encode(c.OutOrStdout(), list), targetsExit(list))
		}
		if list.Note != "" {
			defer fmt.Fprintln(c.ErrOrStderr(), "note:", terminal.Escape(list.Note))
		}
		if output == "csv" {
			return cmp.Or(printTargetsCSV(c.OutOrStdout(), list), targetsExit(list))
		}
		if err := printTargets(c.OutOrStdout(), list); err != nil {
			return err
		}
		if err := printPausedTenants(c.OutOrStdout(), list.PausedTenants); err != nil {
			return err
		}
		return cmp.Or(printTenantBacklogs(c.OutOrStdout(), list.TenantBacklogs, command.Line(c)), targetsExit(list))
	})
	return c
}

func targetsExit(list targets.List) error {
	ignored := func(t targets.Target) bool { return t.Status != nil && len(t.Status.PauseIgnoredBy) > 0 }
	switch {
	case slices.ContainsFunc(list.Targets, ignored):
		return command.ErrReported
	case len(list.Warnings) > 0:
		return command.ErrUnknown
	}
	return nil
}

// targetState says whether a target is active, paused or failing. The list has warnings if the pauses could not be read.
func targetState(list targets.List, t targets.Target) string {
	otherwise := "active"
	if t.Pause == nil && len(list.Warnings) > 0 {
		otherwise = "unknown"
	}
	return cmp.Or(cmp.Or(t.Status, &targets.Status{}).State(t.Paused), otherwise)
}

func printTargetsCSV(w io.Writer, list targets.List) error {
	var rows [][]string
	for _, t := range list.Targets {
		backlog := []string{"", ""}
		if s := t.Status; s != nil {
			backlog = []string{strconv.Itoa(s.Pending), strconv.Itoa(s.Waiting)}
		}
		pause := []string{"", "", ""}
		if p := t.Pause; p != nil {
			pause = []string{terminal.CSVTime(p.Since), p.By, p.Reason}
		}
		rows = append(rows, slices.Concat([]string{t.Name, targetState(list, t), t.Limit}, backlog, pause))
	}
	for _, t := range list.PausedTenants {
		rows = append(rows, []string{t.Name(), "paused", "", "", "", terminal.CSVTime(t.Pause.Since), t.Pause.By, t.Pause.Reason})
	}
	return terminal.CSV(w, []string{"target", "state", "rate", "pending", "due", "since", "by", "reason"}, rows)
}

func printTargets(w io.Writer, list targets.List) error {
	if len(list.Targets) == 0 && len(list.Warnings) > 0 {
		return terminal.Lines(w, "no target is visible, and it is unknown whether any is paused")
	}
	if len(list.Targets) == 0 {
		_, err := fmt.Fprintln(w, "no target is paused or limited, and no source has a business topic")
		return err
	}
	head := []string{"TARGET", "STATE", "RATE", "SINCE", "BY", "REASON"}
	const backlogColumn = 3
	if list.Targets[0].Status != nil {
		head = slices.Insert(head, backlogColumn, "PENDING", "DUE")
	}
	var rows [][]string
	var failures []string
	for _, t := range list.Targets {
		since := "-"
		by := "-"
		reason := "-"
		if p := t.Pause; p != nil {
			since = terminal.Timestamp(p.Since)
			by = cmp.Or(p.By, by)
			reason = cmp.Or(p.Reason, reason)
		}
		s := cmp.Or(t.Status, &targets.Status{})
		state := targetState(list, t)
		switch {
		case t.Hidden:
			state += " (no Describe ACL)"
		case !t.Exists:
			state += " (no such topic)"
		}
		row := []string{t.Name, state, cmp.Or(t.Limit, "-"), since, by, reason}
		if t.Status != nil {
			row = slices.Insert(row, backlogColumn, human.Count(s.Pending), human.Count(s.Waiting))
		}
		rows = append(rows, row)
		if len(s.PauseIgnoredBy) > 0 {
			failures = append(failures, "", fmt.Sprintf("%s: records are still sent by %s: grant the members Read and Write on topic %s",
				t.Name, targets.Names(s.PauseIgnoredBy), list.StateTopic))
		}
		if notes := targetNotes(*s, wall.Now()); notes != nil {
			failures = append(failures, "", t.Name+": "+strings.Join(notes, "; "))
		}
	}
	if err := terminal.WrappedTable(w, head, rows); err != nil {
		return err
	}
	return terminal.Lines(w, failures...)
}

// printPausedTenants quotes the names, so that any of them can be copied into a command.
func printPausedTenants(w io.Writer, all []status.PausedTenant) error {
	const most = 20
	if len(all) == 0 {
		return nil
	}
	var rows [][]string
	for _, t := range all[:min(len(all), most)] {
		rows = append(rows, []string{notation.ShellQuote(t.Name()), terminal.Timestamp(t.Pause.Since), cmp.Or(t.Pause.By, "-"), cmp.Or(t.Pause.Reason, "-")})
	}
	fmt.Fprintln(w)
	err := terminal.Table(w, []string{"PAUSED TENANT", "SINCE", "BY", "REASON"}, rows)
	if err != nil || len(all) <= most {
		return err
	}
	return terminal.Lines(w, "and "+human.Count(len(all)-most)+" more (-o csv lists them all)")
}

func newTargetsPause() *cobra.Command {
	var r targets.Request
	c := &cobra.Command{
		Use:   "pause TARGET[/TENANT]",
		Short: "Stop sending to a target, or for one tenant, until it is resumed",
		Long: `Stop every member from sending to a target. Its records wait in their sources, where they can still
expire or be deleted by retention. Records that are already in flight are delivered. Replays to the
target stop too.

The retries of one consumer group go to TARGET-GROUP-redelivery. --redelivery pauses these topics as
well, including any that is created later. Without it they keep running, and a warning names them.
A dead-letter topic, or a topic that no source may send to, cannot be paused.

TARGET/TENANT pauses one tenant with its retries, and replays skip its dead letters. Every member
needs targets.tenant_header. The pauses of a target and of its tenants are independent.

The pause is stored in the state topic (targets.state_topic), which the first pause creates. It
survives restarts and never expires. "targets list" shows its --by and --reason.

The exit code is 1 if a member does not confirm the pause within --wait. It stays stored.`,
		Example: `  scheduler targets pause orders -c scheduler.yaml
  scheduler targets pause orders -c scheduler.yaml --redelivery --reason migration -o json
  scheduler targets pause hooks/acme -c scheduler.yaml --reason unpaid`,
	}
	command.ByFlag(c, &r.By)
	c.Flags().StringVar(&r.Reason, "reason", "", "why the target is paused, shown by targets list")
	return targetChange(c, &r, (*targets.Service).Pause)
}

func newTargetsResume() *cobra.Command {
	c := &cobra.Command{
		Use:   "resume TARGET[/TENANT]",
		Short: "Send to a paused target again",
		Long: `End a pause. The records that became due meanwhile are sent at once, unless targets.limits caps the
target's rate. Its redelivery topics stay paused unless you pass --redelivery. Its paused tenants
stay paused until you resume each as TARGET/TENANT.

The exit code is 1 if a member does not confirm the change within --wait. It stays stored.`,
		Example: `  scheduler targets resume orders -c scheduler.yaml`,
	}
	return targetChange(c, &targets.Request{}, (*targets.Service).Resume)
}

// targetChange adds the flags and the RunE that "targets pause" and "targets resume" share.
func targetChange(c *cobra.Command, r *targets.Request, do func(*targets.Service, context.Context, targets.Request) (targets.Change, error)) *cobra.Command {
	var output string
	c.Args = command.Args(cobra.ExactArgs(1))
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().BoolVar(&r.Redelivery, "redelivery", false, "include the target's redelivery topics, which get the retries of single consumer groups")
	c.Flags().DurationVar(&r.Wait, "wait", targets.DefaultWait, "how long members have to confirm the change (also --timeout)")
	command.OutputFlag(c, &output)
	c.RunE = s.RunE(func(cfg *config.Config, args []string) error {
		if r.Wait <= 0 || r.Wait > time.Hour {
			return command.Usagef("--wait is %s, must be above 0 and at most 1h", r.Wait)
		}
		service, err := targets.NewService(cfg, zap.NewNop()) // no logger: the running schedulers log the change
		if err != nil {
			return err
		}
		defer service.Close()
		ctx, cancel := command.Context(c, targetsTimeout+2*r.Wait)
		defer cancel()
		r.Target = args[0]
		r.By = cmp.Or(strings.TrimSpace(r.By), command.Operator())
		change, err := do(service, ctx, *r)
		if errors.Is(err, targets.ErrInvalid) {
			return command.Usage(err)
		}
		if err != nil {
			return err
		}
		command.Warn(c, change.Warnings...)
		if output == "json" {
			err = safejson.Encode(c.OutOrStdout(), change)
		} else {
			text := describeTargetChange(change, cfg.StateTopic())
			if r.Redelivery && !r.IsTenant() {
				text += "\nredelivery topics included: " + cmp.Or(targets.Names(change.RedeliveryNames()), "none exists yet")
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), terminal.EscapeLines(text))
		}
		if err == nil && !change.InEffect {
			return command.ErrReported
		}
		return err
	})
	return c
}

func describeTargetChange(c targets.Change, stateTopic string) string {
	t := c.Target
	if !c.InEffect {
		text := "the change to " + t.Name + " is stored, but not confirmed"
		if len(c.Unconfirmed) > 0 {
			text += " by " + strings.Join(c.Unconfirmed, ", ") + "\nmembers need READ and WRITE on " + stateTopic + " (scheduler topics acls --pause)"
		}
		return text + "\nrepeat the command to check again"
	}
	var text string
	switch {
	case t.Paused && c.Changed:
		text = t.Name + " is paused"
	case t.Paused:
		text = t.Name + " has been paused since " + terminal.Timestamp(t.Pause.Since)
	case c.Changed:
		text = t.Name + " is resumed"
	default:
		return t.Name + " is not paused"
	}
	switch {
	case c.Confirmed == 0:
		return text + ": no member is running, and any that starts will obey"
	case t.Paused:
		return text + ": confirmed by " + terminal.Count(c.Confirmed, "member") + "; records already in flight may still arrive"
	}
	return text + ": confirmed by " + terminal.Count(c.Confirmed, "member")
}
