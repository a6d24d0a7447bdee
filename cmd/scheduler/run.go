package main

import (
	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"delay-scheduler/app"
	"delay-scheduler/config"
)

func newRun() *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the scheduler service",
		Long: `Run the scheduler until SIGTERM or SIGINT. It then stops sending, waits for in-flight records
(shutdown.drain_timeout), commits and exits. A second signal skips the wait. While no broker is
reachable, the scheduler keeps retrying and /readyz reports the reason.

Settings apply in this order of precedence: flags, environment (SCHEDULER_KAFKA_BROKERS=a:9092),
file, defaults. "scheduler config default" lists all keys.`,
		Example: `  scheduler run -c scheduler.yaml
  scheduler run --brokers kafka-1:9092,kafka-2:9092 --group-id orders-scheduler
  scheduler run -c scheduler.yaml --log-level debug --set forward.linger=20ms`,
		Args: usageArgs(cobra.NoArgs),
	}
	s := configFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		loaded, err := s.load()
		if err != nil {
			return err
		}
		return serve(c, loaded, app.New)
	}
	return c
}

func serve(c *cobra.Command, loaded *config.Config, make func(*config.Config, string, *zap.Logger) (*app.App, error)) error {
	log, err := newLogger(loaded, c.ErrOrStderr())
	if err != nil {
		return usageError{err}
	}
	defer func() { _ = log.Sync() }() // standard error may be a terminal, which cannot be synced
	for _, w := range loaded.Warnings() {
		log.Warn("configuration: " + w)
	}
	ctx, hurry, release := signals(c.Context())
	defer release()
	a, err := make(loaded, versionString(), log)
	if err != nil {
		return err
	}
	return a.Run(ctx, hurry)
}
