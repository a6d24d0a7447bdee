// Command bench measures the scheduler's throughput, lateness, restart time and memory. Most figures are ratios to a baseline on
// the same machine and broker, such as a plain copy of the same log. bench/README.md says how to run it.
//
// The scheduler runs as a separate process. Lateness is computed from the brokers' append times, so the brokers must have this
// machine's clock.
//
// Measurements run one after the other, and each waits for its goroutines. They are written like tests: the helpers check() and
// must() end a measurement at its first error, and a fixture cleans up. The run reports that error and goes on with the next
// measurement.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"delay-scheduler/internal/testing/testproc"
)

type measurement struct {
	name string
	run  func(*bench, context.Context)
}

// measurements lists every measurement, in the order in which they run.
var measurements = append([]measurement{
	{"burst", (*bench).burst},
	{"producer", (*bench).producers},
	{"steady", (*bench).steady},
	{"fast", (*bench).fast},
	{"retry", (*bench).retry},
	{"restart", (*bench).restart},
	{"restart-large", (*bench).restartLarge},
	{"restart-mixed", (*bench).restartMixed},
	{"progress", (*bench).progressBytes},
	{"skip", (*bench).skipped},
	{"sparse", (*bench).sparse},
	{"recovery", (*bench).recovery},
	{"killed-burst", (*bench).killedBurst},
	{"replacement", (*bench).replacement},
	{"failover", (*bench).failover},
	{"exactly-once-failover", (*bench).exactFailover},
	{"budget", (*bench).overBudget},
	{"tls", (*bench).encrypted},
	{"scattered", (*bench).scattered},
	{"template", (*bench).consumers},
	{"delay-producer", (*bench).delayProducer},
	{"replay", (*bench).replay},
	{"scan", (*bench).scanned},
	{"named-burst", (*bench).namedBurst},
	{"named-steady", (*bench).namedSteady},
	{"named-memory", (*bench).namedMemory},
	{"cancel", (*bench).cancelled},
	{"find", (*bench).find},
	{"history", (*bench).history},
	{"limit", (*bench).limited},
	{"pause", (*bench).paused},
	{"console", (*bench).console},
	{"group", (*bench).groupView},
	{"partitions", (*bench).manyPartitions},
	{"connections", (*bench).connections},
	{"sidecars", (*bench).sidecars},
	{"exactly-once-burst", (*bench).exactBurst},
	{"exactly-once-steady", (*bench).exactSteady},
	{"carry", (*bench).carrying},
	{"cpu", (*bench).steadyCPU},
	{"precision", (*bench).precision},
	{"catch-up", (*bench).catchUp},
	{"backlog-memory", (*bench).backlogMemory},
	{"schedules", (*bench).schedules},
	{"test-clock", (*bench).testClock},
	{"baseline-burst", (*bench).baselineBurst},
	{"baseline-steady", (*bench).baselineSteady},
	{"baseline-named-burst", (*bench).baselineNamedBurst},
	{"baseline-named-steady", (*bench).baselineNamedSteady},
	{"baseline-restart", (*bench).baselineRestart},
	{"baseline-recovery", (*bench).baselineRecovery},
	{"baseline-failover", (*bench).baselineFailover},
	{"baseline-idle", (*bench).baselineIdle},
	{"baseline-replay", (*bench).baselineReplay},
	{"outage", (*bench).outage},
	{"outage-orders", (*bench).outageOrders},
	{"config-init", (*bench).configInit},
	{"outage-due-order", (*bench).outageInDueOrder},
	{"first-start", (*bench).firstStart},
	{"large-burst", (*bench).largeBurst},
	{"large-pairs", (*bench).largePairs},
	{"many-targets", (*bench).manyTargets},
	{"many-targets-sidecar", (*bench).manyTargetsInSidecar},
	{"paused-targets", (*bench).pausedTargets},
	{"missing-target", (*bench).missingTarget},
}, slices.Concat(initMeasurements, incidentMeasurements(), readsMeasurements(), isolationMeasurements(), tenantMeasurements(1, members))...)

func measurementNames() []string {
	var names []string
	for _, m := range measurements {
		names = append(names, m.name)
	}
	return names
}

const (
	exitMissed = 1 // an enforced requirement was missed
	exitFailed = 2 // something could not be measured
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return exitFailed
	}
	if o.write { // Check the results file now, so that an unreadable one does not waste an hour of measuring.
		if _, err := readResults("."); err != nil {
			fmt.Fprintln(stderr, "bench:", err)
			return exitFailed
		}
	}
	r, err := runAll(ctx, o, stderr)
	if r != nil && len(r.Figures) > 0 {
		err = errors.Join(err, output(r, o, ".", stdout, err == nil))
	}
	switch {
	case err != nil:
		fmt.Fprintln(stderr, "bench:", err)
		return exitFailed
	case r.missed():
		return exitMissed
	}
	return 0
}

// output prints the report. With the flag -write it also updates the published results in the repository at root. With -only it
// replaces just the measured rows. Without -only it replaces all rows, but only if the run was complete.
func output(r *report, o options, root string, stdout io.Writer, complete bool) (err error) {
	if o.jsonOut {
		err = writeJSON(stdout, r)
	} else {
		err = r.table(stdout)
	}
	if err != nil || !o.write || o.quick || len(o.only) == 0 && !complete {
		return err
	}
	var published results
	if len(o.only) > 0 {
		if published, err = readResults(root); err != nil {
			return err
		}
	}
	return published.with(r).publish(root)
}

// bench holds the options and resources that all measurements share. A measurement that needs other options changes a copy.
type bench struct {
	o       options
	cluster *cluster
	pair    *cluster // the two brokers of the isolation measurements; nil until one of them runs
	dir     string   // for configuration files and logs
	report  *report
	stderr  io.Writer

	incidents incidents
}

func (b *bench) say(format string, args ...any) {
	fmt.Fprintf(b.stderr, "%s "+format+"\n", append([]any{time.Now().Format("15:04:05")}, args...)...)
}

// runAll starts the broker, runs the selected measurements and cleans up. After an error, the report still has the
// figures that were measured.
func runAll(ctx context.Context, o options, stderr io.Writer) (r *report, err error) {
	b := &bench{o: o, stderr: stderr}
	// Read the load average before starting the broker, so that it shows only other work on the machine.
	machine := describeMachine(ctx)
	if b.dir, err = os.MkdirTemp("", "bench-"); err != nil {
		return nil, fmt.Errorf("make a directory for the run: %w", err)
	}
	defer func() { err = errors.Join(err, b.removeFiles(err != nil && ctx.Err() == nil)) }()
	if o.bin == "" {
		if b.o.bin, err = testproc.BuildScheduler(); err != nil {
			return nil, err
		}
	}
	defer func() { err = errors.Join(err, b.incidents.close(), b.closeClusters()) }()
	if o.onlyIsolation() {
		err = try(func() { b.cluster = b.brokerPair(ctx) })
	} else {
		b.cluster, err = openCluster(o.brokers)
	}
	if err != nil {
		return nil, err
	}
	machine.Kafka = b.cluster.version
	b.say("Kafka %s on %s", b.cluster.version, strings.Join(b.cluster.brokers, ","))
	b.report = &report{Machine: machine, Command: strings.Join(append([]string{"go run ./bench"}, o.args...), " "), Records: o.records, Quick: o.quick}
	if o.needsWarmUp() {
		if err := try(func() { b.warmUp(ctx); b.probeIdle(ctx) }); err != nil {
			return nil, fmt.Errorf("warm up and probe the broker: %w", err)
		}
	}
	var errs []error
	for _, m := range measurements {
		if ctx.Err() != nil || (len(o.only) > 0 && !slices.Contains(o.only, m.name)) {
			continue
		}
		first := len(b.report.Figures)
		if err := try(func() { m.run(b, ctx) }); err != nil {
			b.say("%s: %v", m.name, err)
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
		for i := first; i < len(b.report.Figures); i++ {
			b.report.Figures[i].Measurement = m.name
		}
	}
	b.report.markUnenforced()
	return b.report, errors.Join(append(errs, context.Cause(ctx))...)
}

func (b *bench) closeClusters() (err error) {
	for _, c := range slices.Compact([]*cluster{b.cluster, b.pair}) {
		if c != nil {
			err = errors.Join(err, c.close())
		}
	}
	return err
}

// removeFiles removes the run's directory, unless keepLogs is set and the directory has logs.
func (b *bench) removeFiles(keepLogs bool) error {
	logs, err := filepath.Glob(filepath.Join(b.dir, "*.log"))
	if err != nil || !keepLogs || len(logs) == 0 {
		return errors.Join(err, os.RemoveAll(b.dir))
	}
	b.say("the scheduler's logs are in %s", b.dir)
	return nil
}
