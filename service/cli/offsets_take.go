package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/ownership"
	"delay-scheduler/service/cluster/setup"
)

// takeResult is the command's JSON output.
type takeResult struct {
	Topic  string `json:"topic"`
	Reader string `json:"reader,omitempty"` // a group that kept the scheduler from the topic; without one, nothing is changed
	DryRun bool   `json:"dry_run"`
}

func newOffsetsTake() *cobra.Command {
	var (
		result takeResult
		yes    bool
		output string
	)
	c := &cobra.Command{
		Use:   "take",
		Short: "Schedule a retry topic although another consumer group reads it",
		Long: `Schedule a retry topic although another program's consumer group reads it, such as an archiver.
All its records are then scheduled, so do not take a topic of Spring's @RetryableTopic.

The decision is committed to the consumer group <group.id>-accepted. A running scheduler applies it
within seconds. Records that are held already need "scheduler offsets accept".`,
		Example: "  scheduler offsets take -c scheduler.yaml --topic orders-retry",
		Args:    command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringVar(&result.Topic, "topic", "", "the retry topic (required)")
	command.YesFlag(c, &yes)
	command.DryRunFlag(c, &result.DryRun)
	command.OutputFlag(c, &output)
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error {
		if !ownership.IsNamedRetry(cfg, result.Topic) {
			return command.Usagef("--topic is %q, must be a topic that a retry source lists by name", result.Topic)
		}
		admin, err := setup.Admin(cfg)
		if err != nil {
			return err
		}
		defer admin.Close()
		if err := result.take(c, cfg, admin, yes); err != nil {
			return fmt.Errorf("take %s: %w", result.Topic, err)
		}
		if output == "json" {
			return safejson.Encode(c.OutOrStdout(), result)
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), result.text())
		return err
	})
	return c
}

func (r *takeResult) take(c *cobra.Command, cfg *config.Config, admin *kafkaadmin.Admin, yes bool) (err error) {
	ctx, cancel := command.Context(c, topicsTimeout)
	r.Reader, err = ownership.ReaderOf(ctx, cfg, admin, r.Topic)
	cancel()
	if r.Reader == "" || r.DryRun {
		return err
	}
	if !yes {
		if err := command.Confirm(c, fmt.Sprintf("Schedule all records of %s, also those that group %q has read?", r.Topic, r.Reader)); err != nil {
			return err
		}
	}
	ctx, cancel = command.Context(c, topicsTimeout)
	defer cancel()
	return ownership.Take(ctx, cfg, admin, r.Topic)
}

func (r *takeResult) text() string {
	switch {
	case r.Reader == "":
		return fmt.Sprintf("No other program keeps the scheduler from %s. Nothing was changed.", r.Topic)
	case r.DryRun:
		return fmt.Sprintf("Consumer group %q reads or has read %s. Nothing was changed.", r.Reader, r.Topic)
	}
	return fmt.Sprintf("%s is scheduled, although consumer group %q reads or has read it.", r.Topic, r.Reader)
}
