package cli

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/dev/measure"
)

const (
	// maxValueSize is just below the brokers' default record size limit.
	maxValueSize = 1_000_000
	// These upper limits on the benchmark's flags keep a typo from overloading a cluster.
	maxTargets    = 100
	maxRate       = 1e7
	maxRecords    = 1_000_000_000
	maxPartitions = 1000
)

func (f *benchFlags) validate() (all []error) {
	rejectIf := func(is bool, format string, args ...any) {
		if is {
			all = append(all, fmt.Errorf(format, args...))
		}
	}
	rejectIf(!(f.rate >= 0 && f.rate <= maxRate), "--rate is %v, must be 0 to %.0f records per second", f.rate, maxRate)
	rejectIf(f.count < 0 || f.count > maxRecords, "--count is %d, must be 0 to %d", f.count, maxRecords)
	rejectIf(f.duration < 0, "--duration is %v, must not be negative", f.duration)
	rejectIf(f.rate == 0 && f.count == 0 && f.duration == 0, "--rate 0 (unlimited) requires --count or --duration")
	rejectIf(f.value < measure.LeastValue || f.value > maxValueSize, "--value-size is %d, must be %d to %d", f.value, measure.LeastValue, maxValueSize)
	rejectIf(f.partitions < 1 || f.partitions > maxPartitions, "--partitions is %d, must be 1 to %d", f.partitions, maxPartitions)
	rejectIf(f.targets < 1 || f.targets > maxTargets, "--targets is %d, must be 1 to %d", f.targets, maxTargets)
	rejectIf(f.replication != -1 && (f.replication < 1 || f.replication > math.MaxInt16), "--replication is %d, must be at least 1, or -1 for the cluster's default", f.replication)
	name := measure.NewTopics(f.prefix, "-delay", 1, time.Now()).Targets[0]
	rejectIf(f.prefix == "" || !delay.ValidTopic(name), "--prefix is %q, which gives the invalid topic name %q", f.prefix, name)
	rejectIf(f.discoveryTimeout <= 0, "--appear is %v, must be above 0", f.discoveryTimeout)
	rejectIf(f.lossTimeout <= 0, "--patience is %v, must be above 0", f.lossTimeout)
	rejectIf(f.self && len(f.metrics) > 0, "--metrics and --self cannot be combined")
	return append(all, f.validateChart())
}

// validateChart checks the path of --chart, so that a bad path is reported before the benchmark runs.
func (f *benchFlags) validateChart() error {
	if f.chart == "" {
		return nil
	}
	dir := filepath.Dir(f.chart)
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return fmt.Errorf("--chart is %q, but %s is not a directory", f.chart, dir)
	}
	return command.CheckFileFormat("chart", f.chart, "svg")
}

var errDelays = errors.New("must be 30s, fixed:30s, uniform:1s..1m, exponential:10s, bimodal:1s,1m,0.9 or instant:30s")

func parseDelays(s string) (measure.Delays, error) {
	kind, rest, named := strings.Cut(s, ":")
	if !named {
		kind = "fixed"
		rest = s
	}
	bad := func() (measure.Delays, error) { return nil, fmt.Errorf("--delay is %q, %w", s, errDelays) }
	switch kind {
	case "fixed", "exponential", "instant":
		d, err := benchDelay(rest)
		switch {
		case err != nil || kind == "exponential" && d == 0:
			return bad()
		case kind == "fixed":
			return measure.Fixed(d), nil
		case kind == "exponential":
			return measure.Exponential(d), nil
		}
		return measure.Instant(d), nil
	case "uniform":
		low, high, _ := strings.Cut(rest, "..")
		lo, err1 := benchDelay(low)
		hi, err2 := benchDelay(high)
		if err1 != nil || err2 != nil || lo > hi {
			return bad()
		}
		return measure.Uniform{Least: lo, Most: hi}, nil
	case "bimodal":
		return parseBimodal(rest, bad)
	}
	return bad()
}

func parseBimodal(s string, bad func() (measure.Delays, error)) (measure.Delays, error) {
	parts := strings.Split(s, ",")
	d := measure.Bimodal{Share: 0.5}
	if len(parts) < 2 || len(parts) > 3 {
		return bad()
	}
	var err1, err2, err3 error
	d.Near, err1 = benchDelay(parts[0])
	d.Far, err2 = benchDelay(parts[1])
	if len(parts) == 3 {
		d.Share, err3 = strconv.ParseFloat(parts[2], 64)
	}
	if errors.Join(err1, err2, err3) != nil || !(d.Share >= 0 && d.Share <= 1) {
		return bad()
	}
	return d, nil
}

// maxBenchDelay limits the delays of a benchmark. It is far longer than anyone would wait for the result.
const maxBenchDelay = 24 * time.Hour

func benchDelay(s string) (time.Duration, error) {
	ms, err := command.ParseDelay(strings.TrimSpace(s))
	if err == nil && ms > maxBenchDelay.Milliseconds() {
		err = fmt.Errorf("is %q, must be at most %v", s, maxBenchDelay)
	}
	return time.Duration(ms) * time.Millisecond, err
}
