package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

var (
	goalTargetsCPU = goal{must: 1.5}

	// namedBacklog cannot be sent before it is read to its end.
	namedBacklog = readsRow{records: 1_500_000, size: valueBytes, span: time.Minute, budget: usualBudget, named: true, roundTrip: networkRoundTrip}
)

// manyTargets measures how the memory and CPU time of an overdue backlog of named records grow with the number of its targets.
func (b *bench) manyTargets(ctx context.Context) {
	w := namedBacklog
	w.overdue = true
	b.compareTargets(ctx, "outage with names", w, 1, 5, 30)
}

// manyTargetsInSidecar is like manyTargets, with a small budget.
func (b *bench) manyTargetsInSidecar(ctx context.Context) {
	w := namedBacklog
	w.overdue = true
	w.records = 600_000
	w.size = tinyValue
	w.budget = leastBudget
	b.compareTargets(ctx, "sidecar's outage with names", w, 5, 30)
}

// pausedTargets is like manyTargets, for a backlog that is written while its targets are paused.
func (b *bench) pausedTargets(ctx context.Context) {
	w := namedBacklog
	w.paused = true
	b.compareTargets(ctx, "pause with names", w, 30)
}

// compareTargets measures the memory for one backlog with each number of targets. If the first is 1, it also compares CPU times.
func (b *bench) compareTargets(ctx context.Context, name string, w readsRow, targetCounts ...int) {
	outer := &fixture{b: b}
	defer outer.close()
	w = w.scaled(b.o.readsScale, b.o.readsTime)
	b, brokers := outer.distantCluster(w.roundTrip)
	runs := make([][]backlogRun, len(targetCounts))
	for round := range b.o.pairedRuns() {
		for i, targets := range targetCounts {
			run := fmt.Sprintf("targets-%d-%d", targets, round+1)
			runs[i] = append(runs[i], b.sendToTargets(ctx, run, w, targets, brokers))
		}
	}
	cpu := func(r backlogRun) float64 { return r.cpu }
	for i, targets := range targetCounts {
		row := fmt.Sprintf("%s, %d targets", name, targets)
		if targets == 1 {
			row = name + ", one target"
		}
		memory := per(runs[i], func(r backlogRun) float64 { return r.memory })
		b.report.judge(goalOverBudget, quotientFigure(row+": peak RSS / documented total", median(memory)).
			detail("%.2f to %.2f", slices.Min(memory), slices.Max(memory)))
		if i > 0 && targetCounts[0] == 1 {
			b.report.judge(goalTargetsCPU, ratioFigure(row+": CPU time / one target", seconds, per(runs[i], cpu), per(runs[0], cpu)))
		}
	}
	reportFaults(b.report, name, slices.Concat(runs...)...)
}

// sendToTargets writes a backlog while the scheduler is stopped or its targets are paused, and waits until it is delivered.
func (b *bench) sendToTargets(ctx context.Context, run string, w readsRow, targets int, brokers []string) backlogRun {
	f := b.fixture(ctx)
	defer f.close()
	for range targets - 1 {
		f.moreTargets = append(f.moreTargets, f.topic(ctx, "target"))
	}
	p := f.startForReads(ctx, w, brokers)
	if w.overdue {
		p.stop()
	}
	size, _ := f.loadForReads(ctx, w, p)
	syncDisks()
	began := time.Now()
	if w.overdue {
		p = f.startForReads(ctx, w, brokers)
	} else {
		p.setTargets(ctx, "resume", f.targets())
	}
	return f.finishBacklog(ctx, p, run, began, w.records, size)
}
