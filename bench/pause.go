package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// pausedRun is the result of steady traffic to one target while another target is paused.
type pausedRun struct {
	steadyRun
	during, after float64 // p99 lateness in ms while the paused backlog falls due, and afterwards
	leaked        int     // records that reached the paused target
	heap, charged float64 // the live heap and the used part of memory.budget, in bytes, with only the backlog pending
}

// paused measures the cost of a backlog of due records for a paused target: the lateness of another target, and memory. The
// figures cover the first seconds after the backlog's due time, and the time after those.
func (b *bench) paused(ctx context.Context) {
	b = b.brief(3*b.o.window + briefDelays).withHalfLead()
	without, with := alternate(b.o.longRuns(),
		func(n int) pausedRun { return b.pausedOnce(ctx, 0, fmt.Sprintf("pause-baseline-%d", n)) },
		func(n int) pausedRun { return b.pausedOnce(ctx, b.o.large, fmt.Sprintf("pause-%d", n)) })
	name, n := fmt.Sprintf("pause with %s due", short(b.o.large)), float64(b.o.large)
	compare := func(when string, p99 func(pausedRun) float64) {
		b.report.judge(goalPaused, ratioFigure(fmt.Sprintf("%s: other target's p99 lateness %s / no backlog", name, when), wholeMillis, per(with, p99), per(without, p99)))
	}
	compare("as they fall due", func(r pausedRun) float64 { return r.during })
	compare("afterwards", func(r pausedRun) float64 { return r.after })
	heap := func(r pausedRun) float64 { return r.heap }
	b.report.judge(goalPausedBytes, valueFigure(name+": live heap per due record", byteCount, medianDifference(per(with, heap), per(without, heap))/n).
		detail("charged to the budget: %.1f", median(per(with, func(r pausedRun) float64 { return r.charged }))/n))
	b.report.zero(name+": sent to the paused target", sum(per(with, func(r pausedRun) int { return r.leaked })))
	reportFaults(b.report, name, slices.Concat(without, with)...)
}

func (b *bench) pausedOnce(ctx context.Context, backlog int, name string) (r pausedRun) {
	b.say("%s: %d records for a paused target, %d/s for another", name, backlog, b.o.rate)
	f := b.fixture(ctx)
	defer f.close()
	paused := f.topic(ctx, "paused")
	p := f.process(settings{backlog: backlog})
	p.setTarget(ctx, "pause", paused)
	p.start()
	p.awaitReady(ctx)

	// The paused target's records must fall due only after the traffic to the unpaused target has reached its full delivery rate.
	start := time.Now().Add(b.o.lead + time.Duration(backlog)*time.Second/(2*leastLoadRate))
	due := start.Add(b.o.mostDelay)
	b.fill(ctx, f.source, backlog, recipe{target: paused, due: at(due)}.make)
	syncDisks() // Otherwise the kernel would write the backlog to disk at about its due time.
	if err := try(func() { p.awaitPendingBefore(ctx, backlog, start) }); err != nil {
		check(fmt.Errorf("%w: give it more time with -lead", err))
	}
	sleep(ctx, time.Until(start))
	r.steadyRun = b.usualTraffic(ctx, p, name, f.target)
	s := p.await(ctx, readyWait, slowPoll, "the backlog to be due and paused", func(s status) bool { return s.limited(paused) == backlog })
	r.charged, r.heap = float64(s.Budget.Used), p.liveHeap(ctx)

	delivered, fallingDue := b.cluster.read(ctx, f.target), periodOf(due, b.o.window/2)
	r.check(delivered)
	r.during, r.after = delivered.wholeP99(fallingDue), delivered.wholeP99(period{fallingDue.to, start.Add(b.o.length).UnixMilli()})
	r.leaked = b.cluster.count(ctx, paused)
	b.sayLate(r.steadyRun)
	return r
}

// setTarget runs `scheduler targets ACTION TARGET`. The process need not be running.
func (p *process) setTarget(ctx context.Context, action, target string) {
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	must(p.Command(ctx, "targets", action, target))
}

// setTargets runs setTarget for all targets at once.
func (p *process) setTargets(ctx context.Context, action string, targets []string) {
	var all errgroup.Group
	for _, target := range targets {
		all.Go(func() error { return try(func() { p.setTarget(ctx, action, target) }) })
	}
	check(all.Wait())
}
