package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// limited measures how closely a group of schedulers follows a rate limit: first with a backlog in all
// partitions, then with a backlog in a single partition.
func (b *bench) limited(ctx context.Context) {
	b.say("limit: %d/s, %d members", b.o.limitRate, members)
	f := &fixture{b: b}
	defer f.close()
	f.source = f.topic(ctx, "delay")
	spread, single := f.topic(ctx, "spread-limited"), f.topic(ctx, "single-limited")
	group := repeat(members, func(n int) *process {
		return f.process(settings{member: n - 1, limits: fmt.Sprintf(`[{topics: ["*-limited"], rate: %d}]`, b.o.limitRate)})
	})
	// Pause and resume a target to create the state topic, through which the group's members share the rate limit.
	group[0].setTarget(ctx, "pause", spread)
	group[0].setTarget(ctx, "resume", spread)
	for _, p := range group {
		p.start()
	}
	awaitIdleGroup(ctx, group, readyWait)
	b.limitedOnce(ctx, group, "all partitions", spread, nil)
	b.limitedOnce(ctx, group, "one partition", single, appendKey(nil, 0))
}

// limitedOnce measures the rate at which one backlog is delivered. A non-nil key puts all records in one partition.
func (b *bench) limitedOnce(ctx context.Context, group []*process, where, target string, key []byte) {
	// Write enough records that delivering them at the rate limit takes twice the flag -window. The last quarter of the delivery is
	// not measured, because the schedulers in the group finish at different times.
	window, n := b.o.window, int(2*b.o.window.Seconds()*float64(b.o.limitRate))
	due := time.Now().Add(b.o.lead / 3).Truncate(time.Millisecond)
	records := generator(recipe{target: target, due: at(due)}.make)
	if key != nil {
		records = records.edited(func(r *delay.Outgoing) { r.Key = key })
	}
	b.fill(ctx, group[0].source, n, records)
	if time.Now().After(due) {
		check(fmt.Errorf("%w: give it more time with -lead", errNotPending))
	}
	sleep(ctx, time.Until(due)+2*window)
	awaitIdleGroup(ctx, group, timeoutFor(n)+2*members*window)
	delivered := b.cluster.read(ctx, target)
	least, most := windowRates(slices.Sorted(slices.Values(delivered.lateness())), window, window/2)
	b.say("  backlog in %s: %.0f/s to %.0f/s", where, least, most)
	rate, name := float64(b.o.limitRate), fmt.Sprintf("rate limit %s/s, backlog in %s", short(b.o.limitRate), where)
	b.report.judge(goalLimit, valueFigure(fmt.Sprintf("%s: error over %v", name, window), unit{"%", 1}, 100*max(most-rate, rate-least)/rate).
		detail("%.0f/s to %.0f/s", least, most))
	reportFaults(b.report, name, delivered.faults(n))
}

// windowRates slides a time window over the sorted delivery times (in ms), and returns the lowest and the highest records per
// second. The window's start moves from 0 to lastStart.
func windowRates(times []int64, window, lastStart time.Duration) (least, most float64) {
	least = math.Inf(1)
	for start := range lastStart.Milliseconds() + 1 {
		from, _ := slices.BinarySearch(times, start)
		below, _ := slices.BinarySearch(times, start+window.Milliseconds())
		rate := float64(below-from) / window.Seconds()
		least, most = min(least, rate), max(most, rate)
	}
	return least, most
}
