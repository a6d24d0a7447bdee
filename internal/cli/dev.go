package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
	"delay-scheduler/config"
	"delay-scheduler/devbroker"
	"delay-scheduler/internal/cli/command"
)

func newDev(version string) *cobra.Command {
	var (
		o        app.DevOptions
		logLevel string
		set      func() (map[string]string, error)
	)
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run an embedded broker and a scheduler for local development",
		Long: `Run an embedded Kafka broker and a scheduler in one process, to develop producers and consumers
without a cluster. The broker's data survives restarts and kill -9. Ctrl-C stops the process; delete
the data directory to start over.

The broker starts with a delay topic (orders-delay), a retry topic (orders-retry), a dead-letter
topic (orders-dlq) and a target (orders). Other topics are created on first use.`,
		Example: `  scheduler dev
  scheduler dev --topic payments-delay --topic payments
  scheduler dev --set forward.partitioner=crc32
  scheduler dev --data ./kafka-data --listen 127.0.0.1:19092 --http 127.0.0.1:18080`,
		Args: command.Args(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) (err error) {
			o.Version = version
			if o.Set, err = set(); err != nil {
				return command.Usage(err)
			}
			return runDev(c, o, logLevel)
		},
	}
	c.Flags().StringVar(&o.Data, "data", "", "broker data directory (default: under your home directory)")
	c.Flags().StringVar(&o.Listen, "listen", "127.0.0.1:9092", "broker listen address; port 0 picks a free port")
	c.Flags().StringVar(&o.HTTP, "http", "127.0.0.1:8080", "listen address for health, metrics and status; port 0 picks a free port")
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "additional topic to create (repeatable)")
	c.Flags().StringVar(&logLevel, "log-level", "warn", "debug, info, warn or error")
	set = config.AddSetFlag(c.Flags())
	command.Choices(c, "log-level", "debug", "info", "warn", "error")
	return c
}

func runDev(c *cobra.Command, o app.DevOptions, logLevel string) error {
	cfg, err := o.Config()
	if err != nil {
		return command.UsageList("configuration", "configuration: ", err)
	}
	if c.Flags().Changed("log-level") {
		cfg.Log.Level = logLevel
	}
	log, err := command.NewLogger(cfg, c.ErrOrStderr())
	if err != nil {
		return command.Usagef("--log-level is %q, must be debug, info, warn or error", logLevel)
	}
	if o.Data == "" {
		if o.Data, err = app.DevData(); err != nil {
			return err
		}
	}
	ctx, abort, release := command.Signals(c.Context())
	defer release()
	d, err := app.NewDev(o, log)
	if err != nil {
		return err
	}
	out := c.OutOrStdout()
	err = d.Run(ctx, abort, func() { printDev(out, d, o) })
	if err == nil {
		fmt.Fprintf(out, "\nstopped; pending records are kept in %s for the next start\n", o.Data)
	}
	return err
}

// printDev prints the addresses and example commands.
func printDev(w io.Writer, d *app.Dev, o app.DevOptions) {
	topics := append([]string{app.DevDelayTopic, app.DevRetryTopic, app.DevDeadLetters, app.DevTarget}, o.Topics...)
	brokers, flag := d.Brokers(), ""
	if brokers != "127.0.0.1:9092" {
		flag = " --brokers " + brokers
	}
	url := ""
	if d.HTTP() != "127.0.0.1:8080" {
		url = " --url http://" + d.HTTP()
	}
	// Use the invoked path, so that the examples work if the binary is not in PATH.
	self := os.Args[0]
	fmt.Fprintf(w, `ready
  broker  %s
  status  http://%s/v1/status
  data    %s
  topics  %s; others are created on first use
  note    %s

Try these in another terminal. Send a record with a 5-second delay:

  %s send%s --topic orders-delay --target orders --delay 5s --wait hello

Or consume and produce with kcat:

  kcat -C -q -u -b %s -t orders -o end -f '%%T %%t %%h %%s\n' &
  echo hello | kcat -P -b %s -t orders-delay -k order-1 -H target-topic=orders -H delay-ms=5000

Send a failed record. The retry policy returns it to orders after 1 to 2 s:

  %s send%s --topic orders-retry --target orders --header retry-count=1 'try again'

Inspect a record and the scheduler:

  %s explain --topic orders-delay --header target-topic=orders --header delay-ms=5000
  %s offsets show%s
  %s health%s
  curl -s http://%s/v1/status

Ctrl-C stops it.
`, brokers, d.HTTP(), o.Data, strings.Join(topics, ", "), devbroker.Notice,
		self, flag, brokers, brokers, self, flag, self, self, flag, self, url, d.HTTP())
}
