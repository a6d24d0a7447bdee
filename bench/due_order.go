package main

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// The sidecar's budget leaves leastBudget beside the payload cache's eighth.
	sidecarBudget    = 37 << 20
	sidecarCacheSize = 4 << 30
)

var (
	goalDueOrderReads  = goal{must: 1.2}
	goalDueOrderGrowth = goal{must: 15}
)

// dueOrderRow is an overdue backlog, and what it may cost in due order as a multiple of the earlier build's cost in log order.
type dueOrderRow struct {
	readsRow

	time, cpu float64
}

var (
	dueOrderScattered = dueOrderRow{readsRow{what: "overdue, scattered", records: 1_000_000}, 1.5, 4}
	dueOrderSorted    = dueOrderRow{readsRow{what: "overdue, written in due order", records: 1_000_000, ordered: true}, 1.5, 3}
	dueOrderSmall     = dueOrderRow{readsRow{what: "overdue, scattered, 100 B", records: 1_500_000, size: tinyValue}, 2, 3}
)

// dueOrder compares a sidecar that sends the backlog in due order, with the payload cache, to the earlier build in log order
// without it. It does so at a tenth of the size too, with the same budget.
func (b *bench) dueOrder(ctx context.Context, row dueOrderRow) {
	outer := &fixture{b: b}
	defer outer.close()
	b, brokers := outer.distantCluster(networkRoundTrip)
	s := b.builds(ctx)
	compare := func(scale float64) (name string, earlier, current []backlogRun) {
		w := row.readsRow
		w.records = max(int(float64(w.records)*scale*b.o.readsScale), partitions)
		name = "due order: " + w.title()
		b.say("%s", name)
		earlier, current = inPairs(s, func(b *bench, run string) backlogRun {
			return b.sidecarBacklog(ctx, w, b == s[1], brokers, run)
		})
		return name, earlier, current
	}
	took := func(r backlogRun) float64 { return r.seconds }
	cpu := func(r backlogRun) float64 { return r.cpu }

	name, earlier, tenth := compare(0.1)
	s.show(name+": time", seconds, tenth, earlier, took)
	s.show(name+": CPU time", seconds, tenth, earlier, cpu)
	s.reportDueOrderRuns(name, tenth, earlier)

	name, earlier, current := compare(1)
	b.report.judge(goal{must: row.time}, s.costFigure(name+": time", seconds, current, earlier, took))
	b.report.judge(goal{must: row.cpu}, s.costFigure(name+": CPU time", seconds, current, earlier, cpu))
	b.report.judge(goalDueOrderGrowth, ratioFigure(name+": time / a tenth's", seconds, per(current, took), per(tenth, took)))
	s.reportDueOrderRuns(name, current, earlier)
}

// sidecarBacklog writes a backlog while a sidecar is stopped, and measures its delivery.
func (b *bench) sidecarBacklog(ctx context.Context, w readsRow, dueOrder bool, brokers []string, run string) backlogRun {
	w.span = time.Minute
	w.overdue = true
	w.sidecar = true
	w.dueOrder = dueOrder
	w.cache = dueOrder
	w.budget = leastBudget
	if dueOrder {
		w.budget = sidecarBudget
	}
	f := b.fixture(ctx)
	defer f.close()
	f.startForReads(ctx, w, brokers).stop() // Without a commit, overdue records would wait for an operator.
	size, _ := f.loadForReads(ctx, w, nil)
	syncDisks()
	began := time.Now()
	return f.finishBacklog(ctx, f.startForReads(ctx, w, brokers), run, began, w.records, size)
}

func (s builds) reportDueOrderRuns(name string, current, earlier []backlogRun) {
	b := s[1]
	again := func(r backlogRun) float64 { return r.again }
	b.report.judge(goalDueOrderReads, quotientFigure(name+": bytes refetched / delivered", median(per(current, again))).
		detail("earlier build: %.2f", median(per(earlier, again))))
	s.show(name+": peak RSS", mebibytes, current, earlier, func(r backlogRun) float64 { return r.peak })
	b.report.zero(name+": out of due order", sum(per(current, func(r backlogRun) int { return r.overtaken })))
	b.reportBacklogRuns(name, current, earlier)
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
