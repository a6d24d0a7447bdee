package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// The requirements leave room for the noise between two runs of one binary.
var (
	goalBaselineBurst = goal{must: 0.9, aim: 1, atLeast: true}
	goalBaselineLate  = goal{must: 0.5, aim: 0.1, unit: " ms"}
	goalBaselineCPU   = goal{must: 1.15, aim: 1}
)

// againstBaseline compares this build with the binary of -baseline, both with default settings.
func (b *bench) againstBaseline(ctx context.Context) error {
	if b.o.baseline == "" {
		return nil
	}
	before, now, err := b.hurried().burstPairs(ctx, "current", burstKind{bin: b.o.baseline}, burstKind{})
	if err != nil {
		return err
	}
	b.reportBurstShare(goalBaselineBurst, "baseline burst: throughput / earlier build", now, before, fmt.Sprintf(
		"Bursts of this build and of `%s` (`-baseline`), at-least-once and without carrying. Each is timed from the due time to the last append.", filepath.Base(b.o.baseline)))
	b.reportBurstCounts("baseline burst", slices.Concat(before, now))
	return b.windowed(b.o.window / 2).steadyAgainstBaseline(ctx)
}

func (b *bench) steadyAgainstBaseline(ctx context.Context) error {
	earlier := *b
	earlier.o.bin = b.o.baseline
	var sides [2][]side
	var all []steadyRun
	for n := range b.o.few() {
		for i, build := range []*bench{&earlier, b} {
			name := fmt.Sprintf("%s-steady-%d", []string{"earlier", "current"}[i], n+1)
			s, err := build.forwardSteadily(ctx, b.o.rate, name)
			if err != nil {
				return err
			}
			b.say("%s: p50 %.2f, p99 %.2f, max %d ms, %.1f us of CPU each", name, s.p50, s.p99, s.late.Max, s.cpu)
			sides[i], all = append(sides[i], s), append(all, s.steadyRun)
		}
	}
	name := "baseline " + short(b.o.rate) + "/s"
	above := func(percentile, note string, of func(side) float64) figure {
		before, now := per(sides[0], of), per(sides[1], of)
		extra := medianDifference(now, before)
		return figure{
			Name: name + ": " + percentile + " lateness above earlier build", Value: extra, Unit: "ms", Runs: now, Beside: before, Note: note,
			Text: fmt.Sprintf("%.2f ms (%.2f ms against %.2f ms)", extra, median(now), median(before)),
		}
	}
	b.report.judge(goalBaselineLate, above("p50", fmt.Sprintf("Records have random delays of %v to %v, and count for %v at the full rate. "+
		"The value is the median difference within a pair of runs.", b.o.leastDelay, b.o.mostDelay, b.o.window), func(s side) float64 { return s.p50 }))
	b.report.add(above("p99", "The same runs. A few pauses of the machine decide this percentile.", func(s side) float64 { return s.p99 }))
	cpu := func(s side) float64 { return s.cpu }
	before, now := per(sides[0], cpu), per(sides[1], cpu)
	b.report.judge(goalBaselineCPU, figure{
		Name: name + ": CPU per record / earlier build", Value: ratio(now, before), Runs: now, Beside: before,
		Text: fmt.Sprintf("%.2f (%.1f us against %.1f us)", ratio(now, before), median(now), median(before)),
		Note: "CPU time of each scheduler in those runs.",
	})
	b.reportSteadyCounts(name, all)
	return nil
}
