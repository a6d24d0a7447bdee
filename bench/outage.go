package main

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const largeRoundTrip = 30 * time.Millisecond

var (
	backlogNames = []string{
		"outage", "outage-orders", "outage-due-order", "first-start",
		"large-burst", "large-pairs", "many-targets", "many-targets-sidecar", "paused-targets", "missing-target",
		"init-burst", "init-exactly-once", "init-outage",
	}

	goalBacklogCost = goal{must: 1.2, aim: 1}

	smallBacklog = readsRow{
		records: 1_500_000, size: tinyValue, span: time.Minute, budget: leastBudget, overdue: true, roundTrip: networkRoundTrip,
	}
)

type backlogRun struct {
	faults

	seconds, cpu float64
	first        float64 // seconds until the first append
	again        float64 // bytes refetched / delivered
	memory       float64 // peak RSS / documented total
	overtaken    int     // see deliveries.overtaken
}

// outage compares two builds on an overdue backlog in log order, after a commit.
func (b *bench) outage(ctx context.Context) {
	b.compareSmallBacklog(ctx, "outage", smallBacklog, false)
}

// outageInDueOrder is like outage, with the default of sources[].overdue_order.
func (b *bench) outageInDueOrder(ctx context.Context) {
	w := smallBacklog
	w.dueOrder = true
	b.compareSmallBacklog(ctx, "outage in due order", w, false)
}

// firstStart is like outage, for a group without commits.
func (b *bench) firstStart(ctx context.Context) {
	b.compareSmallBacklog(ctx, "first start", smallBacklog, true)
}

// compareSmallBacklog compares how two builds send an overdue backlog that they can read faster than send.
func (b *bench) compareSmallBacklog(ctx context.Context, name string, w readsRow, firstStart bool) {
	outer := &fixture{b: b}
	defer outer.close()
	w = w.scaled(b.o.readsScale, b.o.readsTime)
	b, brokers := outer.distantCluster(w.roundTrip)
	s := b.builds(ctx)
	earlier, current := inPairs(s, func(b *bench, run string) backlogRun {
		f := b.fixture(ctx)
		defer f.close()
		if !firstStart {
			f.startForReads(ctx, w, brokers).stop()
		}
		size, _ := f.loadForReads(ctx, w, nil)
		syncDisks()
		began := time.Now()
		return f.finishBacklog(ctx, f.startForReads(ctx, w, brokers), run, began, w.records, size)
	})
	compare := s.limit
	if w.dueOrder { // The earlier build may send in log order, which costs less.
		compare = s.show
	}
	compare(name+": time", seconds, current, earlier, func(r backlogRun) float64 { return r.seconds })
	compare(name+": CPU time", seconds, current, earlier, func(r backlogRun) float64 { return r.cpu })
	again := func(r backlogRun) float64 { return r.again }
	b.report.add(quotientFigure(name+": bytes refetched / delivered", median(per(current, again))).
		detail("earlier build: %.2f", median(per(earlier, again))))
	b.reportBacklogRuns(name, current, earlier)
}

func (b *bench) largeBurst(ctx context.Context) {
	b.compareLargeBurst(ctx, "large burst", readsRow{records: 80, partitions: 80, size: 900_000, budget: leastBudget})
}

func (b *bench) largePairs(ctx context.Context) {
	b.compareLargeBurst(ctx, "large pairs", readsRow{records: 100, partitions: 50, size: 700_000, span: 200 * time.Millisecond, budget: leastBudget})
}

// compareLargeBurst compares how many records two builds refetch for a burst of large records in many partitions.
func (b *bench) compareLargeBurst(ctx context.Context, name string, w readsRow) {
	outer := &fixture{b: b}
	defer outer.close()
	spread := w.span + 1 // Scaling would raise it to a second.
	w = w.scaled(b.o.readsScale, 1)
	b, brokers := outer.distantCluster(largeRoundTrip)
	s := b.builds(ctx)
	earlier, current := inPairs(s, func(b *bench, run string) backlogRun {
		f := &fixture{b: b}
		defer f.close()
		f.source = f.topicWith(ctx, "delay", w.partitions)
		f.target = f.topic(ctx, "target")
		p := f.startForReads(ctx, w, brokers)
		due := time.Now().Add(b.o.lead)
		size := b.fill(ctx, f.source, w.records, recipe{target: f.target, due: dueWithin(due, spread), size: func(int) int { return w.size }}.make)
		p.awaitPendingBefore(ctx, w.records, due)
		return f.finishBacklog(ctx, p, run, due, w.records, size)
	})
	s.limit(name+": time", seconds, current, earlier, func(r backlogRun) float64 { return r.seconds })
	s.limit(name+": refetched", unit{"records", 0}, current, earlier, func(r backlogRun) float64 { return max(r.again*float64(w.records), 1) })
	b.reportBacklogRuns(name, current, earlier)
}

// finishBacklog waits until a scheduler has delivered n records of the given size in all, and stops it.
func (f *fixture) finishBacklog(ctx context.Context, p *process, name string, began time.Time, n int, size int64) backlogRun {
	b := f.b
	profiled := b.profileCPU(ctx, p, name, 5*time.Second)
	f.awaitAllTargets(ctx, n)
	profiled()
	metrics := must(p.Metrics(ctx))
	used := p.usage()
	documented := must(p.status(ctx)).Budget.Process
	p.stop()
	byTarget := f.readTargets(ctx)
	delivered := slices.Concat(byTarget...)
	first, last := delivered.appendSpan()
	r := backlogRun{
		faults: delivered.faults(n), seconds: last.Sub(began).Seconds(), cpu: used.cpu.Seconds(),
		again:     metrics[refetchedBytes] / float64(size),
		memory:    float64(used.peak) / float64(documented),
		overtaken: sum(per(byTarget, deliveries.overtaken)), first: first.Sub(began).Seconds(),
	}
	b.say("%s: %.1f s, the first after %.1f s, %.1f s of CPU time, %.2f again, %d of %d MiB",
		name, r.seconds, r.first, r.cpu, r.again, used.peak>>20, documented>>20)
	return r
}

func (f *fixture) readTargets(ctx context.Context) []deliveries {
	return per(f.targets(), func(target string) deliveries { return f.b.cluster.read(ctx, target) })
}

// awaitAllTargets waits until the targets have n records together. Of those that get equal parts, it polls one for most of the time.
func (f *fixture) awaitAllTargets(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 2*timeoutFor(n))
	defer cancel()
	targets := f.targets()
	f.b.awaitAppended(ctx, f.target, n*9/10/len(targets))
	for sum(per(targets, func(target string) int { return f.b.cluster.count(ctx, target) })) < n {
		sleep(ctx, slowPoll)
	}
}

// limit adds a report row that limits a cost of the current build, relative to the earlier one.
func (s builds) limit(name string, u unit, current, earlier []backlogRun, cost func(backlogRun) float64) {
	s[1].report.judge(goalBacklogCost, s.costFigure(name, u, current, earlier, cost))
}

// show is like limit, without a requirement.
func (s builds) show(name string, u unit, current, earlier []backlogRun, cost func(backlogRun) float64) {
	s[1].report.add(s.costFigure(name, u, current, earlier, cost))
}

func (s builds) costFigure(name string, u unit, current, earlier []backlogRun, cost func(backlogRun) float64) figure {
	return s.namingEarlier(meanRatioFigure(name+" / earlier build", u, per(current, cost), per(earlier, cost)))
}

func (b *bench) reportBacklogRuns(name string, current, earlier []backlogRun) {
	peak := slices.Max(per(current, func(r backlogRun) float64 { return r.memory }))
	b.report.judge(goalOverBudget, quotientFigure(name+": peak RSS / documented total", peak))
	reportFaults(b.report, name, slices.Concat(earlier, current)...)
}

// overtaken counts the records that follow a later one in their partition. A key has the same partition in the source and the
// target, so due order leaves none.
func (d deliveries) overtaken() (n int) {
	inLog := func(a, b delivery) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	}
	latest := map[int32]int64{}
	for _, r := range slices.SortedFunc(slices.Values(d), inLog) {
		if r.due < latest[r.partition] {
			n++
		}
		latest[r.partition] = max(latest[r.partition], r.due)
	}
	return n
}
