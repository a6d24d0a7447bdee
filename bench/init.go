package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

var (
	initBacklog = readsRow{records: 1_000_000, span: time.Minute, overdue: true}

	goalInitBurst  = goal{must: 1.5, atLeast: true}
	goalInitCPU    = goal{must: 0.6}
	goalInitExact  = goal{must: 1.6, atLeast: true}
	goalInitOutage = goal{must: 2.5}
	goalInitFirst  = goal{must: 1}
	goalInitReads  = goal{must: 0.1}
)

// initMeasurements compare two builds with the file of "scheduler config init". The requirements are for a comparison with 1.1.0.
var initMeasurements = []measurement{
	{"init-burst", func(b *bench, ctx context.Context) { b.initBurst(ctx, false) }},
	{"init-exactly-once", func(b *bench, ctx context.Context) { b.initBurst(ctx, true) }},
	{"init-outage", (*bench).initOutage},
}

// input varies the records and topics of those measurements. The zero value is the published workload.
type input struct {
	compressed, named            bool
	targets, partitions, brokers int
}

// set adds the variants in the flag -input.
func (in *input) set(variants string) error {
	for _, name := range list(variants) {
		switch name {
		case "compressed":
			in.compressed = true
		case "named":
			in.named = true
		case "targets":
			in.targets = 5
		case "partitions":
			in.partitions = 200
		case "brokers":
			in.brokers = 3
		default:
			return fmt.Errorf("unknown variant %q: choose from compressed, named, targets, partitions, brokers", name)
		}
	}
	return nil
}

// inputFixture is like fixture, with the topics of the flag -input.
func (b *bench) inputFixture(ctx context.Context) *fixture {
	f := &fixture{b: b}
	n := cmp.Or(b.o.input.partitions, partitions)
	err := try(func() {
		f.source = f.topicWith(ctx, "delay", n)
		f.target = f.topicWith(ctx, "target", n)
		for range b.o.input.targets - 1 {
			f.moreTargets = append(f.moreTargets, f.topicWith(ctx, "target", n))
		}
	})
	if err != nil {
		defer f.close()
		check(err)
	}
	return f
}

// inFewPairs returns the two builds, for three pairs unless the flags say otherwise.
func (b *bench) inFewPairs(ctx context.Context) builds {
	few := *b
	few.o.runs = b.o.pairedRuns()
	return few.builds(ctx)
}

// initBurst forwards a burst that does not fit in the budget. A plain copy follows each run of the current build.
func (b *bench) initBurst(ctx context.Context, exactlyOnce bool) {
	kind := burstKind{settings: b.initSettings(), named: b.o.input.named, compressed: b.o.input.compressed, visible: exactlyOnce}
	kind.exactlyOnce = exactlyOnce
	kind.partitions = b.o.input.partitions
	s := b.withHalfLead().inFewPairs(ctx)
	name := "init-burst-"
	if exactlyOnce {
		name = "init-exactly-once-"
	}
	measure := func(b *bench, run string) burstRun {
		run = name + run
		b.say("%s", run)
		return withEnoughLead(b, b.o.lead, func(lead time.Duration) burstRun {
			f := b.inputFixture(ctx)
			defer f.close()
			r := b.forwardBurst(ctx, f, run, kind, lead)
			if b == s[1] {
				r.own = b.copy(ctx, f.source, f.topic(ctx, "copy"), openOwn)
			}
			return r
		})
	}
	measure(s[1], "warm-up")
	earlier, current := inPairs(s, measure)
	s.reportInitBurst(exactlyOnce, current, earlier)
}

func (s builds) reportInitBurst(exactlyOnce bool, current, earlier []burstRun) {
	r := s[1].report
	name := "sidecar's burst"
	rates := per(current, burstRun.rate)
	cpu := func(name string) figure {
		return ratioFigure(name+": CPU per record / earlier build", microseconds, per(current, burstRun.cpuPerRecord), per(earlier, burstRun.cpuPerRecord))
	}
	throughput := func(name string) figure {
		return s.namingEarlier(ratioFigure(name+": throughput / earlier build", perSecond, rates, per(earlier, burstRun.rate)))
	}
	if exactlyOnce {
		name = "sidecar's exactly-once burst"
		r.judge(goalInitExact, throughput(name))
		r.add(cpu(name))
		r.zero(name+": duplicates", sum(per(current, func(r burstRun) int { return r.duplicates })))
	} else {
		r.judge(goalInitBurst, throughput(name))
		r.judge(goalInitCPU, cpu(name))
	}
	r.add(ratioFigure(name+": throughput / plain copy", perSecond, rates, per(current, func(r burstRun) float64 { return r.own.rate() })))
	r.judge(goalOverBudget, quotientFigure(name+memoryRatio, slices.Max(per(current, func(r burstRun) float64 { return r.memory }))))
	reportFaults(r, name, slices.Concat(earlier, current)...)
}

// initOutage delivers a scattered, overdue backlog from a distant broker.
func (b *bench) initOutage(ctx context.Context) {
	outer := &fixture{b: b}
	defer outer.close()
	b, brokers := outer.distantCluster(networkRoundTrip)
	s := b.inFewPairs(ctx)
	earlier, current := inPairs(s, func(b *bench, run string) outageRun {
		return b.outageOnce(ctx, "init-outage-"+run, initBacklog, b.initSettings(), brokers)
	})
	s.reportInitOutage(current, earlier)
}

func (s builds) reportInitOutage(current, earlier []outageRun) {
	const name = "sidecar's outage"
	r := s[1].report
	copied := per(current, func(r outageRun) float64 { return r.copied })
	took := func(r outageRun) float64 { return r.seconds }
	first := func(r outageRun) float64 { return r.first }
	again := func(r outageRun) float64 { return r.again }
	r.judge(goalInitOutage, ratioFigure(name+": time / plain copy", seconds, per(current, took), copied))
	r.add(s.namingEarlier(ratioFigure(name+": time / earlier build", seconds, per(current, took), per(earlier, took))))
	r.judge(goalInitFirst, ratioFigure(name+": first record / plain copy", seconds, per(current, first), copied).
		detail("earlier build: %.2f s", median(per(earlier, first))))
	r.judge(goalInitReads, quotientFigure(name+refetchRatio, median(per(current, again))).detail("earlier build: %.2f", median(per(earlier, again))))
	r.judge(goalOverBudget, quotientFigure(name+memoryRatio, slices.Max(per(current, func(r outageRun) float64 { return r.memory }))))
	r.zero(name+": out of due order", sum(per(current, func(r outageRun) int { return r.overtaken })))
	reportFaults(r, name, slices.Concat(earlier, current)...)
}
