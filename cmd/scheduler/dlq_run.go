package main

import (
	"github.com/spf13/cobra"

	"delay-scheduler/app"
)

func newDLQRun() *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Reads dead letters and serves the desk, without a scheduler",
		Long: `Reads every dead-letter topic (dead_letters.topics), keeps what died in the incident store, alerts
of new groups, and serves /v1/dead-letters, until SIGTERM or SIGINT. With SQLite each process reads
all partitions. With PostgreSQL the processes divide them in the group <group.id>.dead-letters.

"scheduler run" does the same beside its work with dead_letters.enabled. Once is enough. Beside a
scheduler on the same machine it needs an HTTP address of its own.`,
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
