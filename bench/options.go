package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/testing/testkafka"
)

// leastLoadRate is a low estimate of how many records per second the benchmark can write and the scheduler can read. It determines
// how far ahead the records are due.
const leastLoadRate = 100_000

// sizeFlags are the flags that change the workload. Setting one disables -write, because the published results must be those of
// the default workload.
var sizeFlags = strings.Fields("n far large rate fast-rate retry-rate limit-rate window for least-delay most-delay scattered-span reads-scale reads-time input")

// options are the command's flags, and the durations derived from them.
type options struct {
	brokers               []string
	bin, baseline         string
	records, far, large   int
	runs                  int
	rate, fastRate        int
	retryRate, limitRate  int
	length, lead          time.Duration
	leastDelay, mostDelay time.Duration
	span, farLead         time.Duration
	probe, settle, idle   time.Duration
	window                time.Duration
	readsScale, readsTime float64
	readsLead, slowFor    time.Duration
	only                  []string
	input                 input
	profile               string
	jsonOut, quick, write bool
	args                  []string // the command line, for the report
}

// shortRuns returns the number of runs for a measurement that takes about a minute.
func (o *options) shortRuns() int {
	switch {
	case o.runs > 0:
		return o.runs
	case o.quick:
		return 1
	}
	return 5
}

// headlinePairs returns the number of pairs for the published burst. Single pairs differ by a factor of two, so it needs many.
func (o *options) headlinePairs() int {
	if o.runs > 0 || o.quick {
		return o.shortRuns()
	}
	return 31
}

// pairedRuns returns the number of runs for a measurement that has two parts of about a minute each.
func (o *options) pairedRuns() int { return max(o.runs, min(o.shortRuns(), 3)) }

// buildPairs returns how many pairs of runs compare two builds. The default is even, so that each build goes first equally often.
func (o *options) buildPairs() int {
	if o.runs > 0 || o.quick {
		return o.shortRuns()
	}
	return 6
}

// longRuns returns the number of runs for a measurement that takes several minutes.
func (o *options) longRuns() int { return max(o.runs, 1) }

func isReads(name string) bool { return strings.HasPrefix(name, "reads-") }

func isIsolation(name string) bool { return strings.HasPrefix(name, "isolation-") }

func (o *options) onlyIsolation() bool {
	return len(o.only) > 0 && !slices.ContainsFunc(o.only, func(name string) bool { return !isIsolation(name) })
}

// needsWarmUp is false if the run has only measurements of backlogs. Writing those warms the broker enough.
func (o *options) needsWarmUp() bool {
	return len(o.only) == 0 || slices.ContainsFunc(o.only, func(name string) bool {
		return !isReads(name) && !isIsolation(name) && !isIncident(name) && !isTenants(name) && !slices.Contains(backlogNames, name)
	})
}

func parse(args []string, stderr io.Writer) (options, error) {
	o := options{args: args}
	var brokers, only string
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&brokers, "brokers", os.Getenv(testkafka.EnvBrokers), "bootstrap brokers, comma separated (default: start an Apache Kafka broker)")
	f.StringVar(&o.bin, "bin", "", "scheduler binary (default: build it)")
	f.StringVar(&o.baseline, "baseline", "", "earlier scheduler binary for the baseline measurements (default: build the last release)")
	f.IntVar(&o.records, "n", 1_000_000, "record count for burst, killed-burst, producer, restart, replay, scan, named-burst, exactly-once-burst, init-burst, init-exactly-once, carry, baseline, cancel and find, and of the dead letters of console; incident takes two fifths of it")
	f.IntVar(&o.far, "far", 10_000_000, "record count for restart-large, restart-mixed, skip, scattered, history, console and tenants-pending, and the larger one for find")
	f.IntVar(&o.large, "large", 5_000_000, "record count for budget, named-memory and pause")
	f.IntVar(&o.runs, "runs", 0, "runs per measurement (default: 31 for burst, 5 for other short ones, 1 for long ones)")
	f.IntVar(&o.rate, "rate", 10_000, "records per second for steady, progress, named-steady, exactly-once-steady, carry, baseline, pause and console")
	f.IntVar(&o.fastRate, "fast-rate", 50_000, "records per second for fast")
	f.IntVar(&o.retryRate, "retry-rate", 10_000, "failures per second for retry")
	f.IntVar(&o.limitRate, "limit-rate", 2000, "rate limit for limit, in records per second")
	f.DurationVar(&o.window, "window", 10*time.Second, "time over which limit and tenants measure a rate; named-steady, exactly-once-steady, baseline, cancel, pause, sidecars and console last a multiple of it")
	f.DurationVar(&o.length, "for", time.Minute, "how long steady, fast, progress and retry send")
	f.DurationVar(&o.leastDelay, "least-delay", time.Second, "minimum random delay")
	f.DurationVar(&o.mostDelay, "most-delay", time.Minute, "maximum random delay")
	f.DurationVar(&o.lead, "lead", 0, "time to produce a burst before it is due (default: derived from -n)")
	f.DurationVar(&o.span, "scattered-span", aimSpan, "range of due times for scattered; the requirement assumes 1500s, the goal 500s")
	f.DurationVar(&o.farLead, "scattered-lead", 0, "time to produce the records of scattered before the first is due (default: derived from -far)")
	f.Float64Var(&o.readsScale, "reads-scale", 1, "factor for the records and the memory budget of the reads and isolation measurements")
	f.Float64Var(&o.readsTime, "reads-time", 1, "factor for the period in which their records are due")
	f.DurationVar(&o.readsLead, "reads-lead", 0, "time to produce their records before the first is due (default: derived from their number)")
	f.Func("input", "variants of the init measurements and of the outages of outage-orders and config-init, comma separated: compressed, named, targets (5), partitions (200), brokers (3; only for outages)", o.input.set)
	f.DurationVar(&o.slowFor, "slow-for", 0, "time after which the slow link of an isolation measurement recovers (default: never)")
	f.StringVar(&only, "only", "", "measurements to run, comma separated: "+strings.Join(measurementNames(), ", ")+" (default: all)")
	f.BoolVar(&o.quick, "quick", false, "smoke test with small counts: only early, lost or duplicate records fail it")
	f.BoolVar(&o.write, "write", false, "update "+resultsFile+" and the pages that show it; with -only, just those rows; ignored with -quick")
	f.StringVar(&o.profile, "profile", "", "directory for CPU and heap profiles of the scheduler")
	f.BoolVar(&o.jsonOut, "json", false, "print the report as JSON instead of a table")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.brokers, o.only = list(brokers), list(only)
	if i := slices.Index(o.only, "baseline"); i >= 0 {
		o.only = slices.Replace(o.only, i, i+1, "baseline-burst", "baseline-steady", "baseline-named-burst", "baseline-named-steady",
			"baseline-restart", "baseline-recovery", "baseline-failover", "baseline-idle", "baseline-replay")
	}
	for name, group := range map[string][]measurement{
		"reads": readsMeasurements(), "isolation": isolationMeasurements(), "incident": incidentMeasurements(), "init": initMeasurements,
		"tenants": tenantMeasurements(1, members), "tenants-1": tenantMeasurements(1), "tenants-3": tenantMeasurements(members),
	} {
		if i := slices.Index(o.only, name); i >= 0 {
			o.only = slices.Replace(o.only, i, i+1, per(group, func(m measurement) string { return m.name })...)
		}
	}
	given := map[string]bool{}
	f.Visit(func(f *flag.Flag) { given[f.Name] = true })
	o.fill(given)
	for _, name := range sizeFlags {
		if given[name] && o.write && !o.quick {
			fmt.Fprintf(stderr, "bench: -write is ignored with -%s, because the page describes the default sizes\n", name)
			o.write = false
		}
	}
	return o, o.validate(f.Args())
}

// fill applies the small sizes of -quick to flags that were not given, and derives the remaining durations.
func (o *options) fill(given map[string]bool) {
	// o.probe is how long the idle broker's append latency is measured. o.settle is the wait before memory is read, so that garbage
	// from loading does not count. o.idle is how long idle CPU time is measured.
	o.probe, o.settle, o.idle = 10*time.Second, 10*time.Second, 30*time.Second
	if o.quick {
		o.probe, o.settle, o.idle = 2*time.Second, time.Second, 2*time.Second
		for name, small := range map[string]func(){
			"n":              func() { o.records = 20_000 },
			"far":            func() { o.far = 50_000 },
			"large":          func() { o.large = 10_000 },
			"rate":           func() { o.rate = 1000 },
			"fast-rate":      func() { o.fastRate = 5000 },
			"retry-rate":     func() { o.retryRate = 1000 },
			"for":            func() { o.length = 3 * time.Second },
			"window":         func() { o.window = 2 * time.Second },
			"most-delay":     func() { o.mostDelay = 3 * time.Second },
			"reads-scale":    func() { o.readsScale = 0.02 },
			"reads-time":     func() { o.readsTime = 0.05 },
			"scattered-span": func() { o.span = 10 * time.Second },
		} {
			if !given[name] {
				small()
			}
		}
	}
	if o.lead == 0 {
		// Allow this long for writing and reading a burst before it is due. If that is too short, the burst is repeated.
		o.lead = 5*time.Second + time.Duration(o.records)*time.Second/leastLoadRate
	}
	if o.farLead == 0 {
		// Delay the records long enough for the scheduler to read them, be killed and read them again before any is due.
		o.farLead = 30*time.Second + 2*o.settle + o.idle + time.Duration(o.far)*time.Second/50_000
	}
}

func list(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
}

func (o *options) validate(rest []string) error {
	var errs []error
	if len(rest) > 0 {
		errs = append(errs, fmt.Errorf("unexpected argument %q", rest[0]))
	}
	for _, name := range o.only {
		if !slices.Contains(measurementNames(), name) {
			errs = append(errs, fmt.Errorf("-only: unknown measurement %q: choose from %s", name, strings.Join(measurementNames(), ", ")))
		}
	}
	if o.baseline != "" {
		if _, err := exec.LookPath(o.baseline); err != nil {
			errs = append(errs, fmt.Errorf("-baseline has to be a scheduler binary: %w", err))
		}
	}
	if min(o.records, o.rate, o.fastRate, o.retryRate, o.large) < 1 || o.length < time.Second {
		errs = append(errs, errors.New("-n, -large, -rate, -fast-rate and -retry-rate have to be at least 1, -for at least 1s"))
	}
	if o.far < 10 || o.span < time.Second {
		errs = append(errs, errors.New("-far has to be at least 10, -scattered-span at least 1s"))
	}
	if o.limitRate < 1 || o.window < time.Second {
		errs = append(errs, errors.New("-limit-rate has to be at least 1, -window at least 1s"))
	}
	if !(o.readsScale > 0 && o.readsTime > 0) {
		errs = append(errs, errors.New("-reads-scale and -reads-time have to be above 0"))
	}
	if o.slowFor < 0 {
		errs = append(errs, fmt.Errorf("-slow-for is %v, must not be negative", o.slowFor))
	}
	if o.runs < 0 {
		errs = append(errs, fmt.Errorf("-runs is %d, must not be negative", o.runs))
	}
	if o.leastDelay < 0 || o.mostDelay < o.leastDelay {
		errs = append(errs, fmt.Errorf("-least-delay is %v and -most-delay %v: the first must not be above the second", o.leastDelay, o.mostDelay))
	}
	return errors.Join(errs...)
}
