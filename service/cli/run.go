package cli

import (
	"context"
	"sync"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/maxprocs"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/command"
)

func newRun(version string) *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the scheduler service",
		Long: `Run the scheduler until SIGTERM or SIGINT. It then stops sending, waits for in-flight records
(shutdown.drain_timeout), commits and exits. A second signal skips the wait. While no broker is
reachable, the scheduler keeps retrying and /readyz reports the reason.

SIGHUP reloads nothing: changed settings need a restart. It stops the scheduler only if standard
error is a terminal.

The configuration must have sources. Without a file, --topic orders gives those of "config init":
orders-delay and orders-retry, in the group orders-scheduler. Several topics need --group-id.
SCHEDULER_TOPIC=orders does the same for every command, so that they all mean the same group.

Settings apply in this order of precedence: flags, environment (SCHEDULER_KAFKA_BROKERS=a:9092),
file, defaults. "scheduler config default" lists all keys.`,
		Example: `  scheduler run -c scheduler.yaml
  scheduler run --brokers kafka-1:9092 --topic orders
  scheduler run -c scheduler.yaml --brokers kafka-1:9092,kafka-2:9092 --group-id orders-scheduler
  scheduler run -c scheduler.yaml --log-level debug --set forward.linger=20ms`,
		Args: command.Args(cobra.NoArgs),
	}
	command.MachineClockOnly(c)
	s := command.ConfigFlags(c).TopicFlag()
	c.RunE = func(*cobra.Command, []string) error {
		cfg, err := s.LoadToRun()
		if err != nil {
			return err
		}
		if !cfg.DeadLetters.Enabled { // maxprocs.Adapt may leave only one processor, on which the DLQ store's queries would delay records.
			var adapting sync.WaitGroup
			defer adapting.Wait()
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			adapting.Go(func() { maxprocs.Adapt(ctx) })
		}
		return command.Serve(c, cfg, version, app.New)
	}
	return c
}
