package main

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/service/dev/load"
)

const (
	// containerFactor is the documented container limit, relative to the documented memory.
	containerFactor  = 1.1
	missingTimerRate = 10
)

// missingTarget measures a sidecar whose partitions each have a large overdue record for a topic that does not exist. Timers for
// another target arrive in the second half of the wait.
func (b *bench) missingTarget(ctx context.Context) {
	const name = "missing target"
	f := &fixture{b: b}
	defer f.close()
	w := readsRow{records: 200, partitions: 200, size: 900_000, budget: leastBudget}.scaled(b.o.readsScale, 1)
	f.source = f.topicWith(ctx, "delay", w.partitions)
	f.target = b.cluster.topicName("target")
	working := f.topic(ctx, "working")
	f.startForReads(ctx, w, b.cluster.brokers).stop()
	size := b.fill(ctx, f.source, w.records, recipe{target: f.target, due: at(time.Now()), size: func(int) int { return w.size }}.make)

	p := f.startForReads(ctx, w, b.cluster.brokers)
	half := b.o.length / 2
	sleep(ctx, half/2)
	before := must(p.Metrics(ctx))[refetchedBytes]
	sleep(ctx, half/2)
	refetchRate := (must(p.Metrics(ctx))[refetchedBytes] - before) / (half / 2).Seconds()
	timers := max(int(half.Seconds()*missingTimerRate), 1)
	inASecond := func(int) time.Time { return time.Now().Add(time.Second) }
	b.cluster.send(ctx, f.source, load.Plan{Count: timers, Rate: missingTimerRate}, recipe{target: working, due: inASecond}.make)
	b.awaitAppended(ctx, working, timers)

	check(b.cluster.admin.CreateTopic(ctx, f.target, partitions, -1, topicConfig))
	f.onClose(func() { b.cluster.deleteTopic(ctx, f.target) })
	r := f.finishBacklog(ctx, p, name, time.Now(), w.records, size)
	delivered := b.cluster.read(ctx, working)
	b.report.judge(goalOverBudget, quotientFigure(name+": peak RSS / documented container", r.memory/containerFactor))
	b.report.add(valueFigure(name+": refetched meanwhile", unit{"MB/s", 1}, refetchRate/1e6))
	b.report.add(valueFigure(name+": another target's max lateness", wholeMillis, float64(slices.Max(delivered.lateness()))).
		detail("p50: %d ms", median(delivered.lateness())))
	b.report.add(valueFigure(name+": time to deliver once it exists", seconds, r.seconds))
	reportFaults(b.report, name, r.faults, delivered.faults(timers))
}
