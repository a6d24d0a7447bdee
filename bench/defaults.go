package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// defaults sets nothing but the addresses, the group and the source.
var defaults = settings{defaultGroup: true}

var (
	headlineBacklog = readsRow{records: 1_500_000, span: time.Minute, overdue: true}

	goalLogOrder = goal{must: 2}
)

// initSettings returns the settings of the file that "scheduler config init" prints.
func (b *bench) initSettings() settings {
	s := defaults
	s.budget = "37MiB"
	s.inFlight = 8 << 20
	s.precision = sidecarPrecision
	s.cacheDir = must(os.MkdirTemp(b.dir, "cache-"))
	s.cacheSize = 2 << 30
	return s
}

// outageRun is the delivery of an overdue backlog, and the seconds that a plain copy of it took.
type outageRun struct {
	backlogRun

	copied float64
}

// outageOrders delivers the same overdue backlog in due order, which is the default, and in log order.
func (b *bench) outageOrders(ctx context.Context) {
	outer := &fixture{b: b}
	defer outer.close()
	b, brokers := outer.distantCluster(networkRoundTrip)
	inLogOrder := defaults
	inLogOrder.logOrder = true
	byLog, byDue := alternate(b.o.longRuns(),
		func(n int) outageRun {
			return b.outageOnce(ctx, fmt.Sprintf("log-order-%d", n), headlineBacklog, inLogOrder, brokers)
		},
		func(n int) outageRun {
			return b.outageOnce(ctx, fmt.Sprintf("due-order-%d", n), headlineBacklog, defaults, brokers)
		})
	b.reportOutage("outage, due order", defaults, byDue)
	b.reportOutage("outage, log order", inLogOrder, byLog)
}

// configInit measures a burst, steady traffic and an outage with the file of "scheduler config init".
func (b *bench) configInit(ctx context.Context) {
	s := b.initSettings()
	bursts := repeat(b.o.pairedRuns(), func(n int) burstRun {
		return b.withHalfLead().burstAlone(ctx, fmt.Sprintf("config-init-burst-%d", n), burstKind{settings: s})
	})
	steady := repeat(b.o.pairedRuns(), func(n int) windowRun {
		return b.windowed(b.o.window).forwardSteadily(ctx, s, b.o.rate, fmt.Sprintf("config-init-steady-%d", n), false)
	})
	b.reportInitTraffic(bursts, steady)

	outer := &fixture{b: b}
	defer outer.close()
	b, brokers := outer.distantCluster(networkRoundTrip)
	b.reportOutage("config init, outage", s, repeat(b.o.longRuns(), func(n int) outageRun {
		return b.outageOnce(ctx, fmt.Sprintf("config-init-outage-%d", n), headlineBacklog, s, brokers)
	}))
}

func (b *bench) reportInitTraffic(bursts []burstRun, steady []windowRun) {
	b.report.add(medianFigure("config init, burst: throughput", perSecond, per(bursts, burstRun.rate)))
	reportFaults(b.report, "config init, burst", bursts...)
	b.report.add(medianFigure("config init, steady: p50 lateness", milliseconds, per(steady, p50Of)))
	b.report.add(medianFigure("config init, steady: p99 lateness", milliseconds, per(steady, p99Of)))
	reportFaults(b.report, "config init, steady", steady...)
}

// outageOnce writes a backlog while a scheduler is stopped, and times it from its start to the last append. A plain copy
// follows on the same link.
func (b *bench) outageOnce(ctx context.Context, name string, w readsRow, s settings, brokers []string) (r outageRun) {
	w = w.scaled(b.o.readsScale, b.o.readsTime)
	w.named = b.o.input.named
	w.compressed = b.o.input.compressed
	s.partitions = b.o.input.partitions
	f := b.inputFixture(ctx)
	defer f.close()
	start := func() *process {
		p := f.process(s)
		p.brokers = brokers
		p.start()
		p.awaitReady(ctx)
		return p
	}
	start().stop() // Without a commit, overdue records would wait for an operator.
	size, _ := f.loadForReads(ctx, w, nil)
	syncDisks()
	began := time.Now()
	r.backlogRun = f.finishBacklog(ctx, start(), name, began, w.records, size)
	r.copied = f.copyTime(ctx, w.records, brokers).Seconds()
	return r
}

func (b *bench) reportOutage(name string, s settings, runs []outageRun) {
	took := ratioFigure(name+": time / plain copy", seconds,
		per(runs, func(r outageRun) float64 { return r.seconds }), per(runs, func(r outageRun) float64 { return r.copied }))
	if s.logOrder {
		b.report.judge(goalLogOrder, took)
	} else {
		b.report.add(took)
		b.report.zero(name+": out of due order", sum(per(runs, func(r outageRun) int { return r.overtaken })))
	}
	b.report.add(quotientFigure(name+refetchRatio, median(per(runs, func(r outageRun) float64 { return r.again }))))
	b.report.judge(goalOverBudget, quotientFigure(name+memoryRatio, slices.Max(per(runs, func(r outageRun) float64 { return r.memory }))))
	reportFaults(b.report, name, runs...)
}
