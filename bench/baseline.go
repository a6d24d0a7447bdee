package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"delay-scheduler/internal/testing/testproc"
)

// builds is a pair of benchmark setups, one for each scheduler binary under comparison: the earlier build, then the current one.
type builds [2]*bench

var buildNames = [...]string{"earlier", "current"}

// builds returns the benchmark setups for comparing two scheduler binaries. The first setup runs the binary that the flag
// -baseline names (default: the last release). The second runs the current build.
func (b *bench) builds(ctx context.Context) builds {
	earlier := *b
	earlier.o.bin = b.o.baseline
	if b.o.baseline == "" {
		_, binary, err := testproc.Releases[len(testproc.Releases)-1].Build(ctx)
		earlier.o.bin = must(binary, err)
	}
	return builds{&earlier, b}
}

// compare adds a report row that requires the current build to be no worse than the earlier one, within measurement noise.
func (s builds) compare(g goal, name string, u unit, current, earlier []float64) {
	s[1].report.add(s.namingEarlier(withinNoise(g, name+" / earlier build", u, current, earlier)))
}

func (s builds) namingEarlier(f figure) figure {
	return f.noting("The earlier build is `%s`.", filepath.Base(s[0].o.bin))
}

// inPairs measures two scheduler builds several times. The builds take turns at going first, so that a drift in the machine's
// speed favours neither.
func inPairs[R any](s builds, measure func(b *bench, name string) R) (earlier, current []R) {
	var runs [2][]R
	for n := range s[0].o.buildPairs() {
		for _, i := range [...]int{n % 2, 1 - n%2} {
			runs[i] = append(runs[i], measure(s[i], fmt.Sprintf("%s-%d", buildNames[i], n+1)))
		}
	}
	return runs[0], runs[1]
}

func (b *bench) baselineBurst(ctx context.Context) { b.compareBursts(ctx, "baseline burst", false) }

func (b *bench) baselineNamedBurst(ctx context.Context) {
	b.compareBursts(ctx, "baseline named burst", true)
}

func (b *bench) compareBursts(ctx context.Context, row string, named bool) {
	s := b.withHalfLead().builds(ctx)
	earlier, current := inPairs(s, func(b *bench, name string) burstRun { return b.burstAlone(ctx, "burst-"+name, burstKind{named: named}) })
	s.compare(goal{atLeast: true}, row+": throughput", perSecond, per(current, burstRun.rate), per(earlier, burstRun.rate))
	s.compare(goal{}, row+": CPU per record", microseconds, per(current, burstRun.cpuPerRecord), per(earlier, burstRun.cpuPerRecord))
	reportFaults(b.report, row, slices.Concat(earlier, current)...)
}

func (b *bench) baselineSteady(ctx context.Context) { b.compareSteady(ctx, "baseline", false) }

func (b *bench) baselineNamedSteady(ctx context.Context) {
	b.compareSteady(ctx, "baseline named", true)
}

func (b *bench) compareSteady(ctx context.Context, row string, named bool) {
	s := b.windowed(b.o.window / 2).builds(ctx)
	earlier, current := inPairs(s, func(b *bench, name string) windowRun {
		return b.forwardSteadily(ctx, defaults, b.o.rate, "steady-"+name, named)
	})
	name := row + " " + short(b.o.rate) + "/s"
	s.compare(goal{}, name+": p50 lateness", milliseconds, per(current, p50Of), per(earlier, p50Of))
	s.compare(goal{}, name+": CPU per record", microseconds, per(current, cpuOf), per(earlier, cpuOf))
	b.report.add(meanRatioFigure(name+": p99 lateness / earlier build", milliseconds, per(current, p99Of), per(earlier, p99Of)))
	reportFaults(b.report, name, slices.Concat(earlier, current)...)
}

// baselineRestart compares how long the two builds take to reload their pending records after a kill.
func (b *bench) baselineRestart(ctx context.Context) {
	s, n := b.builds(ctx), b.o.records
	earlier, current := inPairs(s, func(b *bench, name string) float64 {
		b.say("restart-%s", name)
		f := b.fixture(ctx)
		defer f.close()
		p := b.startWithPending(ctx, f, n)
		took := repeat(b.o.pairedRuns(), func(int) float64 { return b.restartOnce(ctx, p, n, "restart-"+name).rebuilt })
		p.awaitReady(ctx)
		b.say("  rebuilt after %.3f s", took)
		return median(took)
	})
	s.compare(goal{}, "baseline restart: time with "+short(n)+" pending", seconds, current, earlier)
}

// baselineIdle compares two scheduler builds' idle CPU time. Both run at once, so other load on the machine affects them equally.
func (b *bench) baselineIdle(ctx context.Context) {
	s, n := b.builds(ctx), max(b.o.records/10, 1)
	f := &fixture{b: b}
	defer f.close()
	target, dlq := f.topic(ctx, "target"), f.topic(ctx, "dlq")
	var all []*process
	earlier, current := inPairs(s, func(b *bench, name string) (index int) {
		p := f.startWithDefaults(b, "idle-"+name, []string{f.topic(ctx, "delay")}, dlq)
		all = append(all, p)
		p.awaitReady(ctx)
		b.fill(ctx, p.source, 2*n, recipe{target: target, due: mixedDues(n, n, b.o.span)}.make)
		b.awaitDelivered(ctx, p, target, len(all)*n, n)
		return len(all) - 1
	})
	shares := b.idleShares(ctx, 2*b.o.idle, all...) // Measure twice as long as usual, to include the scheduler's once-a-minute work.
	share := func(index int) float64 { return shares[index] }
	s.compare(goal{}, "baseline idle: CPU", unit{"% of a core", 3}, per(current, share), per(earlier, share))
}
