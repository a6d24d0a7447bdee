package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"delay-scheduler/service/admin/configinit"
	"delay-scheduler/service/cli/command"
)

func newConfigInit() *cobra.Command {
	c := &cobra.Command{
		Use:   "init --topic TOPIC [--consumer-group GROUP] [--schedules]",
		Short: "Print a short configuration file for one service",
		Long: `Print a short configuration file for one service, and the commands to run next. The file has its own
group id, reads only the delay and retry topics of your topics, and is sized for a sidecar.

Name each consumer group that retries. The next commands give it a redelivery topic for each topic, such
as orders-billing-redelivery, which it must read too. The settings are the same for any consumer group.

--schedules also runs recurring schedules, from a topic such as orders-schedule for each of your topics.
They need more memory, and the file says how much.

If another team runs a scheduler for your topic, you need only your redelivery topic.

No broker is contacted. To change a running scheduler, edit its file: it must keep its group id.`,
		Example: `  scheduler config init --topic orders --consumer-group billing > scheduler.yaml
  scheduler config init --topic charges --consumer-group billing --schedules > scheduler.yaml
  scheduler config init --brokers kafka-1:9092,kafka-2:9092 --topic orders --topic payments --consumer-group shop`,
		Args: command.Args(cobra.NoArgs),
	}
	topics := c.Flags().StringArray("topic", nil, "topic that your consumers read, such as orders (repeatable, or a,b)")
	groups := c.Flags().StringArray("consumer-group", nil, "group of a consumer that retries, such as billing (repeatable, or a,b)")
	brokers := c.Flags().String("brokers", "localhost:9092", "comma-separated broker addresses, host:port (kafka.brokers)")
	groupID := c.Flags().String("group-id", "", "consumer group of the scheduler (group.id); default: the first topic, with -scheduler")
	schedules := c.Flags().Bool("schedules", false, "add the schedule topic of each topic, such as orders-schedule (schedules.topics)")
	command.NotEmpty(c, "group-id")
	c.RunE = func(c *cobra.Command, _ []string) error {
		o := configinit.Options{
			Brokers:        command.DistinctItems(*brokers),
			Topics:         command.DistinctItems(*topics...),
			ConsumerGroups: command.DistinctItems(*groups...),
			GroupID:        *groupID,
			Schedules:      *schedules,
		}
		text, err := configinit.File(o)
		if err != nil {
			return command.UsageList("flags", "", err)
		}
		if _, err := fmt.Fprint(c.OutOrStdout(), text); err != nil {
			return err
		}
		if isRegularFile(c.OutOrStdout()) { // The user has not seen the end of the file.
			fmt.Fprint(c.ErrOrStderr(), configinit.NextSteps(o))
		}
		return nil
	}
	return c
}

func isRegularFile(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
