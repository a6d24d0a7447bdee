package main

import (
	"github.com/spf13/cobra"

	"delay-scheduler/app"
)

func newDLQRun() *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the DLQ service without a scheduler",
		Long: `Run the DLQ service until SIGTERM or SIGINT. It reads the topics in dead_letters.topics into the
store, alerts on new error groups and serves /v1/dead-letters. With SQLite, each process reads all
partitions. With PostgreSQL, processes share them in the consumer group <group.id>.dead-letters.

You do not need this command if "scheduler run" has dead_letters.enabled. On the same machine as a
scheduler, give it a different http.listen address.`,
		Example: `  scheduler dlq run -c scheduler.yaml
  scheduler dlq run -c scheduler.yaml --set http.listen=127.0.0.1:8081
  scheduler dlq run --brokers kafka-1:9092 --set "dead_letters.topics=*-dlq,orders-dlt"
  scheduler dlq run --brokers kafka-1:9092 --set dead_letters.store_file=/run/secrets/incidents-url`,
		Args: usageArgs(cobra.NoArgs),
	}
	s := configFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		loaded, err := s.load()
		if err != nil {
			return err
		}
		return serve(c, loaded, app.NewDesk)
	}
	return c
}
