// Package dlq implements the "scheduler dlq" commands. They reach dead letters only through
// deadletter.Operations, which is backed by the store, a topic scan or a remote DLQ service.
package dlq

import (
	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/maxprocs"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/command"
)

// New returns the dlq command.
func New(version string, open Opener) *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:   "dlq",
		Short: "Inspect, replay and close dead letters",
		Long: `Inspect, replay and close dead letters. The commands cover every topic that matches
dead_letters.topics (by default the sources' own), whichever program writes it. Dead letters with the
same cause form an error group (GROUP). A RECORD is written TOPIC/PARTITION/OFFSET.

By default the commands query the store that the DLQ service fills ("scheduler dlq run", or
dead_letters.enabled). --server or dead_letters.server queries a running service over HTTP. --scan
reads the topics directly; it is slower and does not know which records were replayed or closed.
Commands that only read use --scan if no store or server is configured; a replay never does.
If the store may lack dead letters, every command warns on standard error.

In an incident:

  scheduler dlq groups                  list the error groups
  scheduler dlq list GROUP              list the records of one group
  scheduler dlq show RECORD             show a record's error, headers and value
  scheduler dlq ack GROUP --note "..."  acknowledge the group to stop its alerts
  scheduler dlq replay GROUP            replay it after you fix the cause`,
		Example: `  scheduler dlq groups -c scheduler.yaml
  scheduler dlq replay 3f2a91c0 -c scheduler.yaml --dry-run
  scheduler dlq groups --scan --brokers kafka-1:9092`,
	})
	c.AddCommand(newGroups(open), newList(open), newShow(open), newStats(open), newReplay(open), newReplays(open))
	for i := range stateChanges {
		c.AddCommand(newStateChange(open, &stateChanges[i]))
	}
	c.AddCommand(newSilence(open), newExport(open))
	for _, sub := range c.Commands() {
		limitMemory(sub)
	}
	c.AddCommand(newRun(version)) // The service computes its own limit.
	return c
}

// limitMemory runs a command under a soft memory limit, so that a large incident fits a small container.
func limitMemory(c *cobra.Command) {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		defer maxprocs.FollowHeap()()
		return run(c, args)
	}
}

func newRun(version string) *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the DLQ service without a scheduler",
		Long: `Run the DLQ service until SIGTERM or SIGINT. It reads the topics in dead_letters.topics into the
store, alerts on new error groups and serves /v1/dead-letters. With SQLite, each process reads all
partitions. With PostgreSQL, processes share them in the consumer group <group.id>.dead-letters.
SIGHUP reloads nothing, and stops the service only if standard error is a terminal.

You do not need this command if "scheduler run" has dead_letters.enabled. On the same machine as a
scheduler, give it a different http.listen address.`,
		Example: `  scheduler dlq run -c scheduler.yaml
  scheduler dlq run -c scheduler.yaml --set http.listen=127.0.0.1:8081
  scheduler dlq run --brokers kafka-1:9092 --set "dead_letters.topics=*-dlq,orders-dlt"
  scheduler dlq run --brokers kafka-1:9092 --set dead_letters.store_file=/run/secrets/incidents-url`,
		Args: command.Args(cobra.NoArgs),
	}
	command.MachineClockOnly(c)
	s := command.ConfigFlags(c)
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error {
		cfg.DeadLetters.Enabled = true // so that the configuration's warnings cover the DLQ service's settings
		return command.Serve(c, cfg, version, app.NewDLQService)
	})
	return c
}
