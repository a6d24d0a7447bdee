package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/maxprocs"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/schedules/manage"
)

// schedulesTimeout limits each Kafka operation of a schedules command. Waiting for the user's confirmation does not count.
const schedulesTimeout = 5 * time.Minute

func newSchedules() *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:   "schedules",
		Short: "Create, list and change recurring schedules",
		Long: `Create, list and change recurring schedules. The commands read and write the schedule topics, so
they cover the whole group and need no running scheduler. Use the scheduler's configuration file.`,
		Example: `  scheduler schedules set report --target reports --cron @daily -c scheduler.yaml
  scheduler schedules list -c scheduler.yaml`,
	})
	c.AddCommand(newSchedulesSet(), newSchedulesApply(), newSchedulesList(), newSchedulesShow(),
		newScheduleAction(manage.Pause, "Stop the runs of schedules until they are resumed; none counts as missed"),
		newScheduleAction(manage.Resume, "End the pause of schedules"),
		newSchedulesTrigger(), newSchedulesDelete())
	return c
}

// scheduleCommand holds what the schedules commands share.
type scheduleCommand struct {
	*cobra.Command

	topic, output string
	service       *manage.Service
}

func newScheduleCommand(c *cobra.Command, run func(s *scheduleCommand, args []string) error, formats ...string) *cobra.Command {
	s := &scheduleCommand{Command: c}
	flags := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringVar(&s.topic, "topic", "", "schedule topic, such as orders-schedule; needed to show or change schedules if there are several")
	command.NotEmpty(c, "topic")
	command.OutputFlag(c, &s.output, formats...)
	c.RunE = flags.RunE(func(cfg *config.Config, args []string) (err error) {
		if s.service, err = manage.New(cfg, pending.FindRuns, zap.NewNop()); err == nil {
			defer s.service.Close()
			err = run(s, args)
		}
		if errors.Is(err, manage.ErrInvalid) {
			return command.Usage(err)
		}
		return err
	})
	return c
}

// step runs one Kafka operation within schedulesTimeout. It catches signals only meanwhile, so that Ctrl-C at a confirmation
// prompt still ends the process.
func (s *scheduleCommand) step(do func(context.Context) error) error {
	ctx, cancel := command.Context(s.Command, schedulesTimeout)
	defer cancel()
	return do(ctx)
}

func newSchedulesList() *cobra.Command {
	var q manage.Query
	c := &cobra.Command{
		Use:   "list",
		Short: "List schedules with their last, next and skipped runs",
		Long:  "List schedules with their last, next and skipped runs.\n\n" + scheduleFilterHelp,
		Example: `  scheduler schedules list -c scheduler.yaml --state invalid
  scheduler schedules list -c scheduler.yaml --header tenant=acme --limit 0 -o csv`,
		Args: command.Args(cobra.NoArgs),
	}
	c.Flags().StringVar(&q.Text, "text", "", "part of the name")
	c.Flags().StringArrayVar(&q.States, "state", nil, "active, paused, ended, invalid or suspect (repeatable, or a,b)")
	command.NotEmpty(c, "text")
	command.LimitFlag(c, &q.Limit, 100, "most schedules to list")
	filter := addScheduleFilter(c)
	return newScheduleCommand(c, func(s *scheduleCommand, _ []string) (err error) {
		if q.Selection, err = filter.parse(); err != nil {
			return command.Usage(err)
		}
		return s.step(func(ctx context.Context) error {
			q.Topic = s.topic
			list, err := s.service.List(ctx, q)
			if err != nil {
				return err
			}
			command.Warn(c, list.Warnings...)
			switch s.output {
			case "json":
				return safejson.Encode(c.OutOrStdout(), list)
			case "csv":
				defer printMoreSchedules(c.ErrOrStderr(), list)
				return printSchedulesCSV(c.OutOrStdout(), list)
			}
			return printSchedules(c.OutOrStdout(), list)
		})
	}, "csv")
}

func newSchedulesShow() *cobra.Command {
	return newScheduleCommand(&cobra.Command{
		Use:     "show NAME",
		Short:   "Show a schedule, its next five runs, and who changed or triggered it",
		Example: "  scheduler schedules show report -c scheduler.yaml",
		Args:    command.Args(cobra.ExactArgs(1)),
	}, func(s *scheduleCommand, args []string) error {
		return s.step(func(ctx context.Context) error {
			d, err := s.service.Overview(ctx, s.topic, args[0])
			if err != nil {
				return err
			}
			command.Warn(s.Command, d.Warnings...)
			if s.output == "json" {
				return safejson.Encode(s.OutOrStdout(), d)
			}
			return printSchedule(s.OutOrStdout(), &d.Schedule, d.Triggers)
		})
	})
}

// newScheduleChange sets up c as a command that changes schedules. The command builds its request with the callback, prints the
// planned changes, asks for confirmation and applies them.
func newScheduleChange(c *cobra.Command, request func(args []string) (manage.Request, error)) *cobra.Command {
	var yes, dryRun bool
	var author command.Author
	command.YesFlag(c, &yes)
	command.DryRunFlag(c, &dryRun)
	author.Add(c)
	return newScheduleCommand(c, func(s *scheduleCommand, args []string) error {
		defer maxprocs.CollectEarly()()
		r, err := request(args)
		if err != nil {
			return command.Usage(err)
		}
		if r.Topic != "" && s.topic != "" && r.Topic != s.topic {
			return command.Usagef("--topic is %s, but the file is for %s: remove one of them", s.topic, r.Topic)
		}
		r.Topic = cmp.Or(r.Topic, s.topic)
		if r.By, r.Reason, err = author.Get(); err != nil {
			return err
		}
		var plan *manage.Plan
		if err := s.step(func(ctx context.Context) (err error) { plan, err = s.service.Plan(ctx, r); return err }); err != nil {
			return err
		}
		command.Warn(c, plan.Warnings...)
		view := command.MessageWriter(c, s.output)
		printSchedulePlan(view, plan)
		if len(plan.Changes) > 0 && !dryRun {
			if err := plan.CheckForce(); err != nil {
				return err
			}
			if !yes {
				if err := command.Confirm(c, "Go ahead?"); err != nil {
					return err
				}
			}
			printed := len(plan.Warnings)
			if err := s.step(func(ctx context.Context) error { return s.service.Apply(ctx, plan) }); err != nil {
				return err
			}
			command.Warn(c, plan.Warnings[printed:]...)
		}
		printScheduleOutcome(view, plan)
		if s.output == "json" {
			if err := safejson.Encode(c.OutOrStdout(), plan); err != nil {
				return err
			}
		}
		if plan.Unreadable > 0 && !dryRun {
			return command.ErrUnsearched
		}
		return nil
	})
}

func newSchedulesTrigger() *cobra.Command {
	r := manage.Request{Action: manage.Trigger}
	c := &cobra.Command{
		Use: "trigger NAME", Short: "Send an extra run now, or with --for a planned run that is missing", Args: command.Args(cobra.ExactArgs(1)),
		Long: `Send one run now, even if the schedule is paused. Its schedule-time is now, so it is an extra run.
With --for, it has the schedule-time of that planned run, and the value that the schedule had then.`,
		Example: `  scheduler schedules trigger report -c scheduler.yaml --reason OPS-42
  scheduler schedules trigger sub-4711 --for 2027-01-30 -c scheduler.yaml`,
	}
	c.Flags().StringVar(&r.For, "for", "", `day or time of the planned run, in the schedule's zone, such as "2027-01-30 09:00"`)
	c.Flags().BoolVar(&r.Force, "force", false, "send the run of --for even if the source has it, or the schedule was paused or not yet written")
	command.NotEmpty(c, "for")
	return newScheduleChange(c, func(args []string) (manage.Request, error) {
		r.Name = args[0]
		return r, nil
	})
}

// selectingCommand returns a command that acts on a name or on the matches of a filter.
func selectingCommand(action, short string) (*cobra.Command, *scheduleFilter) {
	c := &cobra.Command{
		Use: action + " [NAME]", Short: short, Args: command.Args(cobra.MaximumNArgs(1)),
		Long: short + ".\nGive a name or a filter. The command shows the changes, and asks before it makes them.\n\n" + scheduleFilterHelp,
		Example: "  scheduler schedules " + action + " report -c scheduler.yaml --reason OPS-42\n" +
			"  scheduler schedules " + action + " --header tenant=acme -c scheduler.yaml",
	}
	return c, addScheduleFilter(c)
}

func newScheduleAction(action, short string) *cobra.Command {
	c, filter := selectingCommand(action, short)
	return newScheduleChange(c, func(args []string) (manage.Request, error) { return filter.request(action, args) })
}

func newSchedulesDelete() *cobra.Command {
	var ended bool
	c, filter := selectingCommand(manage.Delete, "Delete schedules, or those that have ended")
	c.Example += "\n  scheduler schedules delete --ended -c scheduler.yaml"
	c.Flags().BoolVar(&ended, "ended", false, "instead of NAME, delete every schedule of the topic that has ended and passes the filter")
	return newScheduleChange(c, func(args []string) (manage.Request, error) {
		switch {
		case !ended:
			return filter.request(manage.Delete, args)
		case len(args) > 0:
			return manage.Request{}, errors.New("give a name or --ended, not both")
		}
		return filter.request(manage.DeleteEnded, nil)
	})
}
