package main

import (
	"context"
	"fmt"
	"time"
)

// oldPending is the number of long-delayed records that hold back the committed offsets in the measurement "skip".
const oldPending = 100

// restartRun holds the durations, in seconds, of one restart and of its baseline, a plain read of the source.
type restartRun struct {
	joined  float64 // seconds until the process was assigned its partitions
	rebuilt float64 // seconds until all records were pending again
	read    float64
}

// restart measures how long a killed scheduler takes to reload its pending records. It is timed from the start of the process
// until all are pending again, and polling adds up to fastPoll. The plain read includes delivered records.
func (b *bench) restart(ctx context.Context) {
	b.say("restart")
	f := b.fixture(ctx)
	defer f.close()
	n := b.o.records
	runs := b.restarts(ctx, b.startWithPending(ctx, f, n), b.o.shortRuns(), n, 0, "restart")
	b.report.judge(goalRestart, restartFigure("restart: time with "+short(n)+" pending / plain read", runs))
	b.report.add(medianFigure("restart: time to join the group, "+short(n), seconds, per(runs, func(r restartRun) float64 { return r.joined })))
}

// startWithPending writes n records that stay pending, and starts a process that has read them.
func (b *bench) startWithPending(ctx context.Context, f *fixture, n int) *process {
	b.fill(ctx, f.source, n, recipe{target: f.target, due: dueFar()}.make)
	p := f.start(ctx, settings{budget: largeBudget})
	p.awaitPending(ctx, n)
	return p
}

// restartLarge measures a restart with far more pending records than fit in the memory budget.
func (b *bench) restartLarge(ctx context.Context) { b.restartAmong(ctx, 0) }

// restartMixed measures a restart on a source that mixes pending and delivered records. The flag -far sets the number of each.
func (b *bench) restartMixed(ctx context.Context) { b.restartAmong(ctx, b.o.far) }

func (b *bench) restartAmong(ctx context.Context, done int) {
	n, what := b.o.far, short(b.o.far)+" pending"
	if done > 0 {
		what += " among " + short(done) + " done"
	}
	b.say("restart with %s", what)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, defaults)
	b.fill(ctx, f.source, n+done, recipe{target: f.target, due: mixedDues(n, done, b.o.span)}.make)
	b.awaitCommitted(ctx, p, f.target, done, n)
	loaded := p.usage().peak
	runs := b.restarts(ctx, p, b.o.pairedRuns(), n, done, fmt.Sprintf("restart-%d-%d", n, done))
	b.report.judge(goalLargeRestart, restartFigure("restart: time with "+what+" / plain read", runs))
	b.report.zero("restart with "+what+": sent by the restarts", b.cluster.count(ctx, f.target)-done)
	b.reportRestartPeak(what, max(loaded, p.usage().peak))
}

// reportRestartPeak adds the peak resident memory of the process that first read the records, or of the last restarted one.
func (b *bench) reportRestartPeak(what string, peak int64) {
	b.report.add(valueFigure("restart: peak RSS with "+what, mebibytes, float64(peak>>20)))
}

// skipped measures a restart with a few pending records among many delivered ones. It should be fast, because the commit lists
// the long ranges of delivered offsets and the scheduler does not read them again.
func (b *bench) skipped(ctx context.Context) {
	b.skipWith(ctx, "below", 1)
	b.skipWith(ctx, "spread over", oldPending)
}

// skipWith measures restarts on a source topic in which a few pending records alternate with long runs of delivered ones. parts is
// the number of such runs, and layout describes the arrangement in the report.
func (b *bench) skipWith(ctx context.Context, layout string, parts int) {
	done := b.o.far / parts * parts
	name, n := fmt.Sprintf("restart with %d pending %s %s done", oldPending, layout, short(done)), oldPending+done
	b.say("%s", name)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{budget: largeBudget})
	isOld, far := func(number int) bool { return number%(n/parts) < oldPending/parts }, time.Now().Add(farAhead)
	b.fill(ctx, f.source, n, recipe{target: f.target, due: func(number int) time.Time {
		if isOld(number) {
			return far
		}
		return time.Now()
	}}.make)
	b.awaitCommitted(ctx, p, f.target, done, oldPending)
	b.report.judge(goalSkip, restartFigure(name+": time / plain read", b.restarts(ctx, p, b.o.pairedRuns(), oldPending, done, fmt.Sprintf("skip-%d", parts))))
	delivered := b.cluster.read(ctx, f.target)
	found := faults{early: delivered.faults(done).early}
	for number, copies := range delivered.copies(n) {
		if isOld(number) && copies != 0 || !isOld(number) && copies != 1 {
			found.missing++
		}
	}
	reportFaults(b.report, name, found)
}

// awaitDelivered waits until the target topic holds `done` records and the scheduler reports `pending` pending records.
func (b *bench) awaitDelivered(ctx context.Context, p *process, target string, done, pending int) {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(done+pending))
	defer cancel()
	for b.cluster.count(ctx, target) < done {
		sleep(ctx, slowPoll)
	}
	p.awaitPending(ctx, pending)
}

// awaitCommitted waits like awaitDelivered, and then for three more commit intervals, so that the deliveries are committed.
func (b *bench) awaitCommitted(ctx context.Context, p *process, target string, done, pending int) {
	b.awaitDelivered(ctx, p, target, done, pending)
	sleep(ctx, 3*time.Second)
}

// restarts times several restarts, each followed by a plain read of the source as its baseline.
func (b *bench) restarts(ctx context.Context, p *process, rounds, pending, done int, name string) []restartRun {
	return repeat(rounds, func(n int) restartRun {
		r := b.restartOnce(ctx, p, pending, fmt.Sprintf("%s-%d", name, n))
		r.read = b.cluster.plainRead(ctx, p.source, pending+done).Seconds()
		b.say("  %d of %d: joined after %.3f s, rebuilt after %.3f s; a plain read %.3f s", n, rounds, r.joined, r.rebuilt, r.read)
		return r
	})
}

// restartOnce kills a process with n records pending, and times its restart.
func (b *bench) restartOnce(ctx context.Context, p *process, n int, name string) (r restartRun) {
	p.Kill()
	began := time.Now()
	p.start()
	p.awaitJoined(ctx)
	r.joined = time.Since(began).Seconds()
	profiled := b.profileCPU(ctx, p, name, time.Duration(n)*time.Microsecond)
	p.await(ctx, timeoutFor(max(n, b.o.far)), fastPoll, "the rebuild", func(s status) bool { return s.rebuilt(n) })
	r.rebuilt = time.Since(began).Seconds()
	profiled()
	return r
}

func restartFigure(name string, runs []restartRun) figure {
	return ratioFigure(name, seconds, per(runs, func(r restartRun) float64 { return r.rebuilt }), per(runs, func(r restartRun) float64 { return r.read }))
}
