package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// cancelledPercent is the share of the records that the measurement "cancel" cancels.
const cancelledPercent = 90

// cancels lists the sequence numbers of the records to cancel, in the order in which they are cancelled.
type cancels []int

// make returns one cancel record for each entry of c[first:first+n].
func (c cancels) make(first, n int) []delay.Outgoing {
	return per(c[first:first+n], func(number int) delay.Outgoing {
		key := appendKey(nil, number)
		return delay.Outgoing{Key: key, Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: key}}}
	})
}

// check counts two kinds of wrong outcome: deliveries of cancelled records, and lost or duplicate deliveries of the other records.
// copies[i] is the number of times that record i was delivered.
func (c cancels) check(copies []int) (delivered, missing int) {
	cancelled := make([]bool, len(copies))
	for _, number := range c {
		cancelled[number] = true
	}
	for number, n := range copies {
		if cancelled[number] {
			delivered += n
		} else {
			missing += max(n-1, 1-n)
		}
	}
	return delivered, missing
}

// cancelled measures the peak size of offset commit metadata in a run that cancels most records and delivers the rest.
func (b *bench) cancelled(ctx context.Context) {
	n := b.o.records
	victims := cancels(rand.Perm(n)[:n*cancelledPercent/100])
	b.say("cancel: %d of %d named records", len(victims), n)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{})
	var largest int
	during(ctx, func(watching context.Context) { largest = b.cluster.largestMetadata(ctx, watching, p) },
		func(ctx context.Context) { b.cancelAndDeliver(ctx, p, f.target, victims) })
	delivered := b.cluster.read(ctx, f.target)
	unwanted, missing := victims.check(delivered.copies(n))
	name := fmt.Sprintf("cancel %d %% of %s", cancelledPercent, short(n))
	b.report.judge(goalMetadata, valueFigure(name+": largest commit metadata", wholeBytes, float64(largest)))
	b.report.zero(name+": cancelled and delivered", unwanted)
	reportFaults(b.report, name, faults{early: delivered.faults(n).early, missing: missing})
}

// cancelAndDeliver writes records, cancels those listed in victims before any is due, and waits until the rest are delivered.
func (b *bench) cancelAndDeliver(ctx context.Context, p *process, target string, victims cancels) {
	n, from, span := b.o.records, time.Now().Add(2*b.o.lead), 2*b.o.window
	ready, cancel := context.WithDeadlineCause(ctx, from, errors.New("the first record fell due before all cancels were applied: give it more time with -lead"))
	defer cancel()
	b.fill(ready, p.source, n, recipe{target: target, due: dueWithin(from, span), named: true}.make)
	p.awaitPending(ready, n)
	b.fill(ready, p.source, len(victims), victims.make)
	p.awaitPending(ready, n-len(victims))
	sleep(ctx, time.Until(from)+span)
	p.awaitPending(ctx, 0)
}

// largestMetadata polls the scheduler's committed offsets, and returns the size of the largest commit metadata. It stops when the
// second context ends. Polling misses no commit, because a partition commits only once a second.
func (c *cluster) largestMetadata(ctx, watching context.Context, p *process) (largest int) {
	for more := true; more; more = wait.Sleep(watching, slowPoll) {
		for _, commit := range must(c.admin.LastCommitted(ctx, p.source, p.source))[p.source] {
			largest = max(largest, len(commit.Metadata))
		}
	}
	if largest == 0 {
		check(fmt.Errorf("read the commits of group %s: none has metadata", p.source))
	}
	return largest
}
