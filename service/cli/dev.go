package cli

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/devbroker"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/command"
)

// devFlags are the flags of dev that only the command uses.
type devFlags struct {
	logLevel, output string
	file             string
	retrySteps       []string
	stopWithStdin    bool
}

const devHelp = `Run an embedded Kafka broker, a scheduler, the DLQ service and the web console in one process, to
develop producers and consumers without a cluster. The data survives restarts and kill -9. Ctrl-C
stops the process; delete the data directory to start over.

The broker starts with a delay topic (orders-delay), a retry topic (orders-retry), a dead-letter
topic (orders-dlq), a schedule topic (orders-schedule) and a target (orders). Other topics are
created on first use. Every *-delay and *-retry topic is read, and the schedules in every
*-schedule topic are run.

-c FILE runs your own configuration instead: its sources, retries, targets, limits, schedules and
delivery. dev creates the topics that the file implies, and uses a separate data directory for each
file. It leaves out addresses, secrets and stores, and contacts nothing that the file names.

dev prints a login link for the console, and writes a configuration file for other commands. With
that file, the dlq, pending and targets commands see the same state as the console.

--sample generates the traffic of a sample shop, with delays, cancels, retries, dead letters,
schedules, a rate limit and a noisy tenant. It uses a separate data directory. With --data, it adds
its records to that directory.

--test-clock is for tests: "scheduler dev advance" then moves the time forward and sends what is
due. It turns retry jitter off, and also uses a separate data directory unless --data is given.
With -o json, dev prints one line with its addresses when it is ready.

--advertise lets clients reach the broker through a mapped port or from another container.`

func newDev(version string) *cobra.Command {
	var (
		o     app.DevOptions
		flags devFlags
		set   func() (map[string]string, error)
	)
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run an embedded broker, a scheduler and the console for local development",
		Long:  devHelp,
		Example: `  scheduler dev
  scheduler dev --sample
  scheduler dev -c scheduler.yaml --test-clock
  scheduler dev --test-clock --retry-steps 30s,5m,1h
  scheduler dev --listen 0.0.0.0:9092 --advertise scheduler:9092
  scheduler dev --topic payments-delay --topic payments
  scheduler dev --set forward.partitioner=crc32
  scheduler dev --set delivery=exactly-once --carry
  scheduler dev --data ./kafka-data --listen 127.0.0.1:19092 --http 127.0.0.1:18080`,
		Annotations: map[string]string{command.OwnClock: "true"},
		Args:        command.Args(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) (err error) {
			o.Version = version
			if o.Set, err = set(); err != nil {
				return command.Usage(err)
			}
			if o.RetrySteps, err = parseRetrySteps(flags.retrySteps); err != nil {
				return err
			}
			return runDev(c, o, flags)
		},
	}
	c.Flags().StringVarP(&flags.file, "config", "c", "", "configuration file to run, without its addresses and secrets (default: none)")
	command.NotEmpty(c, "config")
	c.Flags().StringVar(&o.Data, "data", "", "data directory (default: under your home directory; in the image, /var/lib/delay-scheduler/dev)")
	c.Flags().BoolVar(&o.Sample, "sample", false, "generate sample traffic with delays, cancels, retries and dead letters")
	c.Flags().BoolVar(&o.Carry, "carry", false, "set carry: true in every source; it acts on the topics that set retention.ms")
	c.Flags().StringVar(&o.Listen, "listen", "127.0.0.1:9092", "broker listen address; port 0 picks a free port")
	c.Flags().StringVar(&o.HTTP, "http", "127.0.0.1:8080", "listen address for the console, health, metrics and status; port 0 picks a free port")
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "additional topic to create (repeatable)")
	c.Flags().StringVar(&flags.logLevel, "log-level", "warn", "debug, info, warn or error; with --sample the default is error")
	c.Flags().StringSliceVar(&flags.retrySteps, "retry-steps", nil, "intervals before successive retries, such as 30s,5m,1h; the next failure is dead-lettered")
	c.Flags().BoolVar(&o.TestClock, "test-clock", false, "use a clock that \"scheduler dev advance\" moves forward")
	c.Flags().StringVar(&o.Advertise, "advertise", "", "broker address to give to clients, as HOST:PORT (default: that of --listen)")
	c.Flags().BoolVar(&flags.stopWithStdin, "stop-with-stdin", false, "stop when standard input is closed")
	command.OutputFlag(c, &flags.output)
	c.AddCommand(newDevAdvance())
	set = config.AddSetFlag(c.Flags())
	command.Choices(c, "log-level", "debug", "info", "warn", "error")
	return c
}

func parseRetrySteps(texts []string) (steps []time.Duration, err error) {
	for _, text := range texts {
		step, err := notation.SingleDuration(text)
		if err != nil {
			return nil, command.Usagef("--retry-steps has %q, must be %w; put commas between the steps", text, err)
		}
		steps = append(steps, step)
	}
	return steps, nil
}

// defaultDevData returns a data directory that no other mode or file uses, so that their records and topics do not mix.
func defaultDevData(o app.DevOptions) (string, error) {
	dir, err := app.DevData()
	if err != nil {
		return "", err
	}
	if o.File != nil {
		path, err := filepath.Abs(o.File.Path())
		if err != nil {
			return "", fmt.Errorf("choose a data directory for %s: %w: name one with --data DIR", o.File.Path(), err)
		}
		dir += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(path)))
	}
	if o.Sample {
		dir += "-sample"
	}
	if o.TestClock {
		dir += "-test-clock"
	}
	return dir, nil
}

func runDev(c *cobra.Command, o app.DevOptions, flags devFlags) (err error) {
	if flags.file != "" {
		if o.File, err = config.ReadDevFile(flags.file); err != nil {
			return command.UsageList("configuration", "configuration: ", err)
		}
	}
	if o.Data == "" {
		if o.Data, err = defaultDevData(o); err != nil {
			return err
		}
	}
	if o.Advertise != "" {
		if err := devbroker.CheckAddress(o.Advertise); err != nil {
			return command.Usagef("--advertise: %w", err)
		}
	}
	cfg, err := o.Config()
	if err != nil {
		return command.UsageList("configuration", "configuration: ", err)
	}
	if o.File != nil {
		printDevFileNotes(c, o, cfg)
	}
	if c.Flags().Changed("log-level") {
		cfg.Log.Level = flags.logLevel
	}
	log, err := command.NewLogger(cfg, c.ErrOrStderr())
	if err != nil {
		return command.Usagef("--log-level is %q, must be debug, info, warn or error", flags.logLevel)
	}
	ctx, abort, release := command.Signals(c.Context())
	defer release()
	if flags.stopWithStdin {
		ctx = untilClosed(ctx, c.InOrStdin())
	}
	d, err := app.NewDev(o, log)
	if err != nil {
		return err
	}
	out := c.OutOrStdout()
	if flags.output == "json" {
		return d.Run(ctx, abort, func() { printDevJSON(out, d) })
	}
	err = d.Run(ctx, abort, func() { printDev(out, d, o, cfg) })
	if err == nil {
		fmt.Fprintf(out, "\nstopped; pending records are kept in %s for the next start\n", o.Data)
	}
	return err
}

// untilClosed returns a context that ends when in does. A read of standard input cannot be interrupted, so the goroutine
// may last until the process exits.
func untilClosed(ctx context.Context, in io.Reader) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // An error also means that the parent is gone.
	}()
	return ctx
}
