package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// compilingPairs is how many pairs of bursts a new broker runs while its JVM still compiles the code for large transactions.
// The compiler takes up to a tenth of two cores, so these pairs are reported apart.
const compilingPairs = 11

// exactBurst compares bursts under exactly-once and at-least-once. A burst ends when every last stable offset is past its last
// record.
func (b *bench) exactBurst(ctx context.Context) {
	b = b.withHalfLead()
	kind := burstKind{settings: settings{exactlyOnce: true}, visible: true}
	b.warmUpTransactions(ctx)
	b.warmUpWith(ctx, "exactly-once", kind)
	first := *b
	if !b.o.quick {
		first.o.runs = compilingPairs
	}
	firstPlain, firstExact := first.burstPairs(ctx, "exactly-once", burstKind{visible: true}, kind)
	plain, exact := b.burstPairs(ctx, "exactly-once", burstKind{visible: true}, kind)
	const name = "exactly-once burst"
	b.report.judge(goalExactBurst, ratioFigure(name+": throughput / at-least-once", perSecond, per(exact, burstRun.rate), per(plain, burstRun.rate)))
	b.report.add(ratioFigure(name+": the same on a broker that has just started", perSecond, per(firstExact, burstRun.rate), per(firstPlain, burstRun.rate)))
	cpu := medianFigure(name+": CPU per record", microseconds, per(exact, burstRun.cpuPerRecord))
	cpu.Baseline = per(plain, burstRun.cpuPerRecord)
	b.report.add(cpu.detail("at-least-once: %.2f us", median(cpu.Baseline)))
	b.report.zero(name+": duplicates", sum(per(slices.Concat(firstExact, exact), func(r burstRun) int { return r.duplicates })))
	reportFaults(b.report, name, slices.Concat(firstPlain, firstExact, plain, exact)...)
}

// visibleRun is the result of steady traffic, as a read_committed consumer sees it.
type visibleRun struct {
	steadyRun
	visible    spread // ms from the due time to the receipt
	duplicates int
}

// exactSteady measures when steady traffic reaches a read_committed consumer.
func (b *bench) exactSteady(ctx context.Context) {
	b = b.windowed(b.o.window)
	runs := repeat(b.o.pairedRuns(), func(n int) visibleRun { return b.visibleOnce(ctx, fmt.Sprintf("exactly-once-steady-%d", n)) })
	name := "exactly-once " + short(b.o.rate) + "/s"
	b.report.judge(goalVisible, medianFigure(name+": p99 until visible to a read_committed consumer", wholeMillis, per(runs, func(r visibleRun) float64 { return r.visible.P99 })).
		detail("p50: %.0f ms", median(per(runs, func(r visibleRun) float64 { return r.visible.P50 }))))
	b.report.zero(name+": duplicates", sum(per(runs, func(r visibleRun) int { return r.duplicates })))
	reportFaults(b.report, name, runs...)
}

func (b *bench) visibleOnce(ctx context.Context, name string) (r visibleRun) {
	b.say("%s: %d/s for %v", name, b.o.rate, b.o.window)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{exactlyOnce: true})
	window := b.fullRateWindow()
	var received []float64
	during(ctx, func(ctx context.Context) { received = b.cluster.consumeLateness(ctx, f.target, window) },
		func(ctx context.Context) { r.steadyRun = b.usualTraffic(ctx, p, name, f.target) })
	delivered := b.cluster.read(ctx, f.target)
	if due := len(delivered.latenessIn(window)); len(received) != due { // Percentiles of an incomplete set would omit the slowest records.
		check(fmt.Errorf("the consumer received %d of the %d records that were due within %v", len(received), due, b.o.window))
	}
	r.check(delivered)
	r.visible, r.duplicates = spreadOf(received), delivered.duplicates(r.sent)
	b.say("  visible after p50 %.1f, p99 %.1f, max %.1f ms", r.visible.P50, r.visible.P99, r.visible.Max)
	return r
}

// stableAt holds a topic's last stable offsets at one point in time.
type stableAt struct {
	at     time.Time // when the broker answered
	bounds map[int32]kafkaadmin.Bounds
}

// watchStable polls a topic's last stable offsets until the context named watching ends, and once more after that. It polls
// because a read_committed consumer would take CPU time from the scheduler under measurement.
func (c *cluster) watchStable(ctx, watching context.Context, topic string, poll time.Duration) (readings []stableAt) {
	for more := true; more; {
		more = wait.Sleep(watching, poll)
		bounds := must(c.admin.Bounds(ctx, topic))
		readings = append(readings, stableAt{at: time.Now(), bounds: bounds})
	}
	return readings
}

// visibleAt returns the time at which a read_committed consumer could first fetch every record in d. That is the time of the
// first poll at which the topic's last stable offsets had passed all those records.
func (d deliveries) visibleAt(readings []stableAt) (time.Time, error) {
	ends := map[int32]int64{}
	for _, r := range d {
		ends[r.partition] = max(ends[r.partition], r.offset+1)
	}
	for _, reading := range readings {
		stable := true
		for partition, end := range ends {
			stable = stable && reading.bounds[partition].Stable >= end
		}
		if stable {
			return reading.at, nil
		}
	}
	return time.Time{}, errors.New("the scheduler reported nothing pending before its last transaction was visible")
}
