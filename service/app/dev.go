package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/config"
	"delay-scheduler/devbroker"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/admin/configinit"
	"delay-scheduler/service/dev/sample"
)

// DevOptions configure scheduler dev, which runs a broker and a scheduler in one process.
type DevOptions struct {
	Data    string   // directory of the broker's data and the incident store
	Listen  string   // address of the broker
	HTTP    string   // address of the console, health, metrics and status
	Topics  []string // created at startup, in addition to the built-in topics
	Version string
	// Set overrides configuration values, by key path. Give the broker and HTTP addresses in Listen and HTTP, not here.
	Set map[string]string
	// Sample generates example traffic from a simulated online shop.
	Sample bool
	// Carry sets "carry: true" on every source. It is a separate option because DevOptions.Set cannot override a source's settings.
	Carry bool
	// RetrySteps, if not empty, sets retry.steps on every retry source, and as many attempts.
	RetrySteps []time.Duration
	// TestClock adds a clock that can be moved forward, and the routes under /v1/dev. The clock is that of the whole process.
	TestClock bool
	// Advertise is the broker's address for clients, as host:port, if it is not Listen.
	Advertise string
	// File, if not nil, replaces the built-in sources and topics. It excludes Sample, Carry and RetrySteps.
	File *config.DevFile
}

// These topics are created by "scheduler dev", unless it has a configuration file.
const (
	DevDelayTopic    = "orders-delay"
	DevRetryTopic    = "orders-retry"
	DevDeadLetters   = "orders-dlq"
	DevTarget        = "orders"
	DevScheduleTopic = "orders-schedule"
)

const (
	// devReadyInterval is how often "scheduler dev" checks whether its scheduler is ready.
	devReadyInterval = 5 * time.Millisecond
	// devReadyWarnAfter is how long "scheduler dev" waits before it logs why its scheduler is not ready.
	devReadyWarnAfter = 10 * time.Second
)

// Dev is an embedded broker, a scheduler and the DLQ service in one process.
type Dev struct {
	broker     *devbroker.Broker
	app        *App
	configFile string
	sample     *sample.Options // nil without sample traffic
}

// Config returns the scheduler configuration for "scheduler dev", without the broker and HTTP addresses.
func (o DevOptions) Config() (*config.Config, error) {
	for key, flag := range map[string]string{"kafka.brokers": "--listen", "http.listen": "--http"} {
		if value, ok := o.Set[key]; ok {
			return nil, fmt.Errorf("set %s to %q: dev takes this address from %s", key, value, flag)
		}
	}
	settings := map[string]string{
		"kafka.metadata_refresh": "1s",   // so that an auto-created topic is read soon
		"group.instance_id":      "dev",  // a static member gets its partitions back at once after a kill
		"clock.on_jump":          "send", // the broker shares our clock, so it cannot confirm the time after a jump
		"log.level":              "warn",
		"log.format":             "console",
	}
	builtIn := o.File == nil
	if builtIn {
		topics, _ := o.scheduleTopics()
		settings["schedules.topics"] = strings.Join(topics, ",")
	}
	if o.Data != "" {
		settings["dead_letters.enabled"] = "true"
	}
	if o.Sample {
		settings["log.level"] = "error" // Warnings about the sample's dead letters would push the login link off the screen.
		settings["dead_letters.allow_edits"] = "true"
	}
	maps.Copy(settings, o.Set)
	c, err := o.load(settings)
	if err != nil {
		return nil, err
	}
	if o.TestClock {
		c.Forward.Precision = time.Millisecond // Otherwise a step of exactly a record's delay could end before the record is sent.
	}
	stepsTransact := o.TestClock && c.ExactlyOnce()
	if _, set := o.Set["transaction.interval"]; stepsTransact && !set {
		c.Transaction.Interval = time.Millisecond // A step waits for a transaction at each due time.
	}
	if _, set := o.Set["dead_letters.data_dir"]; !set && o.Data != "" {
		c.DeadLetters.DataDir = o.Data // Set directly, because an override would expand ${NAME} in the path.
	}
	if o.Sample {
		sample.Configure(c)
	}
	for i := range c.Sources {
		s := &c.Sources[i]
		if builtIn && o.Carry {
			s.Carry = "true"
		}
		if s.Retry != nil {
			o.configureRetry(s.Retry)
		} else if builtIn {
			s.MaxDelay = configinit.MaxDelay
		}
	}
	return c, c.Validate()
}

func (o DevOptions) configureRetry(r *config.Retry) {
	if o.TestClock {
		r.Jitter = 0
	}
	if len(o.RetrySteps) > 0 {
		r.Steps = o.RetrySteps
		r.Jitter = min(r.Jitter, config.StepsJitter)
		r.MaxAttempts = len(o.RetrySteps)
	}
}

// NewDev starts the embedded broker and binds all addresses. The caller must then call Run.
func NewDev(o DevOptions, log *zap.Logger) (*Dev, error) {
	c, err := o.Config()
	if err != nil {
		return nil, err
	}
	test, err := o.openClock()
	if err != nil {
		return nil, err
	}
	brokerOptions := o.broker(c, log)
	test.configure(&brokerOptions, c)
	broker, err := devbroker.Start(brokerOptions)
	if err != nil {
		return nil, err
	}
	d := &Dev{broker: broker, configFile: o.file(devConfigFile)}
	if o.Sample {
		d.sample = &sample.Options{Broker: broker.LocalAddr(), Checkpoint: o.file(devCheckpointFile), Log: log.Named("sample")}
	}
	c.Kafka.Brokers = []string{broker.LocalAddr()}
	c.HTTP.Listen = o.HTTP
	d.app = &App{config: c, version: o.Version, log: log, skipPreflight: true, testClock: test}
	if test != nil {
		test.broker = broker
	}
	if d.app.consoleToken, err = devConsoleToken(c, o.file(devTokenFile), o.TestClock); err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	if _, err := d.app.open(); err != nil {
		return nil, errors.Join(devHTTPError(o.HTTP, err), broker.Close())
	}
	if err := writeDevConfig(d.configFile, *c, d.HTTP()); err != nil {
		return nil, errors.Join(err, d.app.closers.Close(context.Background(), log), broker.Close())
	}
	o.warnOfOrdinaryTopics(log)
	if what := c.Unprotected(); what != "" {
		log.Warn("--http can be reached from other machines, and without --set http.token_file=FILE anyone can read " + what)
	}
	return d, nil
}

// devHTTPError rewrites a listen error to name the --http flag instead of a configuration key.
func devHTTPError(address string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("serve HTTP on %s: the port is in use by another process: stop that one, or choose a free port with --http 127.0.0.1:0", address)
	}
	return fmt.Errorf("%w (--http)", err)
}

// Brokers returns the address that the embedded broker advertises.
func (d *Dev) Brokers() string { return d.broker.Advertised() }

// HTTP returns the address that serves health, metrics and status.
func (d *Dev) HTTP() string { return d.app.Address() }

// Health returns the scheduler's current health.
func (d *Dev) Health() admin.Health { return d.app.health.now() }

// ConfigFile returns the path of a configuration file with which other commands can reach this Dev. It returns "" if
// there is no data directory.
func (d *Dev) ConfigFile() string { return d.configFile }

// Run serves until ctx ends and then shuts down gracefully. Cancelling the context hurry cuts the shutdown short.
// When the scheduler first becomes ready, Run starts the sample traffic and calls ready.
func (d *Dev) Run(ctx, hurry context.Context, ready func()) error {
	g, ctx := errgroup.WithContext(ctx)
	defer d.app.testClock.follow(ctx)()
	g.Go(func() error { return d.app.Run(ctx, hurry) })
	if d.awaitReady(ctx) {
		d.app.testClock.ready(d.app)
		if d.sample != nil {
			if err := sample.SetSchedules(ctx, d.app.config); err != nil && ctx.Err() == nil {
				d.app.log.Error("cannot create the sample schedules", zap.Error(err))
			}
			g.Go(func() error { return sample.Run(ctx, *d.sample) })
		}
		ready()
	}
	err := g.Wait()
	return errors.Join(err, d.broker.Close())
}

// awaitReady waits until d.ready reports true. It returns false if ctx ends first.
func (d *Dev) awaitReady(ctx context.Context) bool {
	tick := time.NewTicker(devReadyInterval)
	defer tick.Stop()
	late := time.NewTimer(devReadyWarnAfter)
	defer late.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-late.C:
			_, why := d.ready()
			d.app.log.Warn("not ready yet", zap.String("why", why))
		case <-tick.C:
			if ok, _ := d.ready(); ok {
				return true
			}
		}
	}
}

// ready reports whether the scheduler and the incident store are ready; the example commands printed at startup need both. An
// incident store that is disabled or has failed is not waited for.
func (d *Dev) ready() (ok bool, why string) {
	if h := d.Health(); !h.Ready || !d.app.config.DeadLetters.Enabled || len(d.app.dlq.Troubles()) > 0 {
		return h.Ready, h.Why
	}
	return d.app.dlq.Ready()
}
