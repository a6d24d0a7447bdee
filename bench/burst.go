package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// burstTries limits the attempts to measure a burst (many records with one due time). An attempt is repeated if its records fall
// due before the scheduler has read them all.
const burstTries = 3

// errNotPending reports that the scheduler was still reading records at their due time, which would distort a measurement.
var errNotPending = errors.New("not all records were pending before the due time")

// burstKind holds the options of a burst (many records with one due time). The zero value means at-least-once delivery of records
// without a delay-name.
type burstKind struct {
	settings
	named      bool
	compressed bool
	visible    bool // end the timing when a read_committed consumer can fetch the last record
}

type burstRun struct {
	transfer
	faults
	late       spread   // lateness in ms
	first      float64  // ms from the due time to the first append
	memory     float64  // peak RSS / documented total
	duplicates int      // counted only if burstKind.visible is set
	sarama     transfer // baseline: a topic copy with sarama's producer; set only by the "burst" benchmark
	own        transfer // baseline: a topic copy with the scheduler's producer; set only by "burst" and "init"
}

// burst measures how fast records with one due time are forwarded, compared with plain copies of the same topic. The burst is
// timed from its due time, and a copy from its first fetch. In each pair the burst runs first.
func (b *bench) burst(ctx context.Context) {
	runs := repeat(b.o.headlinePairs(), func(n int) burstRun {
		b.say("burst %d of %d", n, b.o.headlinePairs())
		return withEnoughLead(b, b.o.lead, func(lead time.Duration) burstRun {
			f := b.fixture(ctx)
			defer f.close()
			saramaCopy, ownCopy := f.topic(ctx, "copy-library"), f.topic(ctx, "copy-own")
			r := b.forwardBurst(ctx, f, fmt.Sprintf("burst-%d", n), burstKind{settings: defaults}, lead)
			r.sarama = b.copy(ctx, f.source, saramaCopy, openSarama)
			b.say("  copied by sarama in %v", r.sarama)
			r.own = b.copy(ctx, f.source, ownCopy, openOwn)
			b.say("  copied by our producer in %v", r.own)
			return r
		})
	})
	sarama, own := per(runs, func(r burstRun) transfer { return r.sarama }), per(runs, func(r burstRun) transfer { return r.own })
	rates := per(runs, burstRun.rate)
	b.report.Machine.CopyRate = median(per(own, transfer.rate))
	b.report.judge(goalBurst, ratioFigure("burst: throughput / plain copy", perSecond, rates, per(own, transfer.rate)))
	b.report.judge(goalForwarded, medianFigure("burst: throughput", perSecond, rates))
	b.report.judge(goalFirst, medianFigure("burst: lateness of the first record", wholeMillis, per(runs, func(r burstRun) float64 { return r.first })))
	late := per(runs, func(r burstRun) float64 { return r.late.P99 / float64(max(r.own.took.Milliseconds(), 1)) })
	p99 := quotientFigure("burst: p99 lateness / duration of plain copy", median(late))
	p99.Runs = late
	b.report.judge(goalBurstLate, p99)
	b.report.add(ratioFigure("burst: throughput / copy with sarama's producer", perSecond, rates, per(sarama, transfer.rate)))
	b.report.add(medianFigure("burst: CPU per record", microseconds, per(runs, burstRun.cpuPerRecord)).
		detail("copies: ours %.2f, sarama %.2f", median(per(own, transfer.cpuPerRecord)), median(per(sarama, transfer.cpuPerRecord))))
	reportFaults(b.report, "burst", runs...)
}

// encrypted compares the scheduler's throughput with and without TLS. It is skipped with external brokers (the flag -brokers),
// because it needs both a TLS and a plaintext listener.
func (b *bench) encrypted(ctx context.Context) {
	if b.cluster.server == nil {
		b.say("tls: skipped, because it cannot run with -brokers")
		return
	}
	kind := burstKind{settings: settings{ca: filepath.Join(b.dir, "ca.pem")}}
	check(os.WriteFile(kind.ca, b.cluster.server.AuthorityPEM(), 0o600))
	b.warmUpWith(ctx, "tls", kind) // Warm up, because the broker's first burst over TLS takes twice as long as the next.
	plain, encrypted := b.burstPairs(ctx, "tls", burstKind{}, kind)
	b.report.judge(goalTLS, ratioFigure("burst: throughput with TLS / without", perSecond, per(encrypted, burstRun.rate), per(plain, burstRun.rate)))
}

// namedBurst compares bursts of records with and without a delay-name. A named record has its key as the name.
func (b *bench) namedBurst(ctx context.Context) {
	plain, named := b.burstPairs(ctx, "named", burstKind{}, burstKind{named: true})
	b.report.judge(goalNamedBurst, ratioFigure("named burst: throughput / unnamed", perSecond, per(named, burstRun.rate), per(plain, burstRun.rate)))
	reportFaults(b.report, "named burst", slices.Concat(plain, named)...)
}

// withEnoughLead runs a measurement whose records must all be written and read before they are due. The parameter lead is the time
// allowed for that. If it is too short, the measurement is repeated with twice the time, up to burstTries runs in all.
func withEnoughLead[R any](b *bench, lead time.Duration, burst func(lead time.Duration) R) (r R) {
	for tries := 1; ; tries++ {
		err := try(func() { r = burst(lead) })
		if !errors.Is(err, errNotPending) || tries == burstTries {
			return must(r, err)
		}
		lead *= 2
		b.say("  this run does not count: %v; again, with %v to get ready", errNotPending, lead)
	}
}

// withHalfLead returns a copy of b in which generated records fall due in half the usual time. If the scheduler cannot read them
// all by then, withEnoughLead repeats the run with more time.
func (b *bench) withHalfLead() *bench {
	c := *b
	c.o.lead /= 2
	return &c
}

// burstPairs measures a burst (many records with one due time) repeatedly, alternating between two sets of options.
func (b *bench) burstPairs(ctx context.Context, name string, baseline, kind burstKind) (baselines, runs []burstRun) {
	return alternate(b.o.pairedRuns(),
		func(n int) burstRun { return b.burstAlone(ctx, fmt.Sprintf("plain-%d", n), baseline) },
		func(n int) burstRun { return b.burstAlone(ctx, fmt.Sprintf("%s-%d", name, n), kind) })
}

// burstAlone runs one burst on new topics, without measuring a plain topic copy as its baseline. Unless kind has a budget, all
// payloads fit in memory.
func (b *bench) burstAlone(ctx context.Context, name string, kind burstKind) burstRun {
	kind.budget = cmp.Or(kind.budget, largeBudget)
	b.say("%s", name)
	return withEnoughLead(b, b.o.lead, func(lead time.Duration) burstRun {
		f := b.fixture(ctx)
		defer f.close()
		return b.forwardBurst(ctx, f, name, kind, lead)
	})
}

// warmUpWith forwards one burst of records without reporting it, so that the broker's JIT compiler is done before the measured
// runs.
func (b *bench) warmUpWith(ctx context.Context, name string, kind burstKind) {
	b.burstAlone(ctx, name+"-warm-up", kind)
}

// forwardBurst writes records that all fall due after the duration lead, and times their delivery. It then stops the scheduler,
// which would otherwise slow down later measurements.
func (b *bench) forwardBurst(ctx context.Context, f *fixture, name string, kind burstKind, lead time.Duration) (r burstRun) {
	n, p := b.o.records, f.start(ctx, kind.settings)
	due := time.Now().Add(lead).Truncate(time.Millisecond)
	writer := b
	if kind.compressed {
		writer = b.compressing()
	}
	writer.fill(ctx, f.source, n, recipe{target: f.target, moreTargets: f.moreTargets, due: at(due), named: kind.named, compressible: kind.compressed}.make)
	p.awaitPendingBefore(ctx, n, due)
	b.say("  all pending %v before the due time", time.Until(due).Round(10*time.Millisecond))
	sleep(ctx, time.Until(due)-slowPoll)
	var readings []stableAt
	during(ctx, func(watching context.Context) {
		if kind.visible {
			readings = b.cluster.watchStable(ctx, watching, f.target, fastPoll)
		}
	}, func(ctx context.Context) {
		before := p.usage()
		profiled := b.profileCPU(ctx, p, name, time.Duration(n)*time.Second/250_000)
		p.awaitForwarded(ctx, n)
		r.cpu = p.usage().cpu - before.cpu
		r.memory = float64(p.usage().peak) / float64(must(p.status(ctx)).Budget.Process)
		profiled()
		p.stop()
	})
	byTarget := f.readTargets(ctx)
	delivered := slices.Concat(byTarget...)
	first, last := delivered.appendSpan()
	if kind.visible {
		last = must(byTarget[0].visibleAt(readings)) // The targets share their transactions.
		r.duplicates = delivered.duplicates(n)
	}
	r.records, r.took, r.first = n, last.Sub(due), float64(first.Sub(due).Milliseconds())
	r.late, r.faults = spreadOf(delivered.lateness()), delivered.faults(n)
	b.say("  forwarded in %v, the first after %.0f ms", r.transfer, r.first)
	return r
}
