package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/stage"
)

func newStages() *cobra.Command {
	var (
		o       admin.StagesOptions
		timeout time.Duration
		output  string
	)
	c := &cobra.Command{
		Use:   "stages [TOPIC...]",
		Short: "Show how many records of a topic are delayed, retrying or dead-lettered",
		Long: `Show one row for each stage of a business topic (a topic that your consumers read): the topic itself
and its delay, retry, redelivery and dead-letter topics. TOPIC may be any of these.

WAITING depends on the stage. ~ marks an estimate; ? is unknown, with the reason below the table.
  delay, retry          pending records, counted as in "offsets show"
  business, redelivery  consumer group lag
  dlq                   records in the topic

The command only reads from the cluster and needs no running scheduler. A running scheduler reports
the same for its own partitions in /v1/status and /metrics.

The exit code is 3 if a missing ACL leaves a count unknown.`,
		Example: `  scheduler stages -c scheduler.yaml
  scheduler stages orders --brokers kafka-1:9092
  scheduler stages orders payments -o json`,
	}
	s := command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().Int64Var(&o.Read, "read", 100_000, "maximum records to read per partition; 0 skips counting pending records")
	c.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "time limit for the command")
	command.OutputFlag(c, &output)
	c.RunE = s.RunE(func(cfg *config.Config, args []string) error {
		if o.Read < 0 {
			return command.Usagef("--read is %d, must not be negative", o.Read)
		}
		ctx, cancel := command.Context(c, timeout)
		defer cancel()
		p := terminal.NewStatusLine(c.ErrOrStderr())
		o.Topics = args
		o.Progress = func(topic string, read int64) { p.Show("%s: %d records read", topic, read) }
		stages, err := admin.ReadStages(ctx, cfg, o)
		p.Clear()
		if errors.Is(err, stage.ErrNotFound) {
			err = fmt.Errorf("%w (run scheduler stages without arguments to list the topics, or set business_topic in its source)", err)
		}
		if err != nil {
			return err
		}
		if output == "json" {
			err = safejson.Encode(c.OutOrStdout(), stages)
		} else {
			err = printStages(c.OutOrStdout(), stages, wall.Now())
		}
		if err == nil && slices.ContainsFunc(stages, func(s stage.Stage) bool { return s.Denied }) {
			return command.ErrUnknown
		}
		return err
	})
	return c
}

func printStages(w io.Writer, all []stage.Stage, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "no topic matches a configured source")
		return err
	}
	var rows [][]string
	var notes []string
	for i := range all {
		s := &all[i]
		row := []string{s.Business, s.Stage, s.Topic, "?", stageWaiting(s), "-", "-"}
		if s.EndOffset != nil {
			row[3] = strconv.FormatInt(*s.EndOffset, 10)
		}
		if s.Oldest != nil {
			row[5] = terminal.Relative(s.Oldest.Sub(now))
		}
		if s.LastError != "" {
			row[6] = terminal.Truncate(s.LastError, 80) // -o json has the full text
		}
		rows = append(rows, row)
		if s.Unknown != "" {
			notes = append(notes, s.Topic+": "+s.Unknown)
		}
	}
	if err := terminal.Table(w, []string{"BUSINESS TOPIC", "STAGE", "TOPIC", "END OFFSET", "WAITING", "OLDEST", "LAST ERROR"}, rows); err != nil {
		return err
	}
	if len(notes) > 0 {
		fmt.Fprintln(w)
	}
	return terminal.Lines(w, notes...)
}

// stageWaiting formats the WAITING cell. For consumer lag it lists the groups, largest lag first.
func stageWaiting(s *stage.Stage) string {
	const limit = 3
	switch {
	case s.Waiting == nil:
		return "?"
	case s.Estimated:
		return "~" + strconv.FormatInt(*s.Waiting, 10)
	case len(s.Groups) == 0:
		return strconv.FormatInt(*s.Waiting, 10)
	}
	var cells []string
	for _, g := range s.Groups[:min(limit, len(s.Groups))] {
		cells = append(cells, fmt.Sprintf("%d (%s)", g.Waiting, g.Group))
	}
	if more := len(s.Groups) - limit; more > 0 {
		cells = append(cells, fmt.Sprintf("%d more", more))
	}
	return strings.Join(cells, ", ")
}
