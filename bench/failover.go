package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"delay-scheduler/internal/base/instance"
)

// members is the size of a group of schedulers.
const members = 3

const (
	failoverRate = 100 // records per second
	// failoverLead is the traffic before the kill. A member evicts only after its own commits have had no gap for 10 s.
	failoverLead = 12 * time.Second
	// failoverTail is the traffic after the survivors have taken over, which shows the cost of their rebalance.
	failoverTail = time.Second
	// openAfter is how long a last stable offset must stand still to show a transaction that a frozen member left open.
	openAfter = 150 * time.Millisecond
)

var (
	goalReplacement   = goal{must: 1, aim: 0.2, unit: " s"}
	goalFailover      = goal{must: 3.5, aim: 2, unit: " s"}
	goalExactFailover = goal{must: 4, aim: 2.5, unit: " s"}
)

// failoverKind describes a group of three in which one member is killed.
type failoverKind struct {
	fast        bool // group.fast_failover
	exactlyOnce bool
	busy        bool // another producer writes to the target, from killGap before the kill
	replaced    bool // a member with another identity starts at once
}

// failoverRun has the highest lateness after the kill, in seconds.
type failoverRun struct {
	recoveryRun
	dead, healthy float64 // of the records in the killed member's partitions, and in the others
	visible       float64 // of all records at a read_committed consumer; only under exactly-once
}

func (r failoverRun) deadLateness() float64    { return r.dead }
func (r failoverRun) healthyLateness() float64 { return r.healthy }
func (r failoverRun) visibleLateness() float64 { return r.visible }

// replacement measures how much the replacement of a dead pod delays the records of the healthy members. It has the default
// group settings, and at once starts a member with another instance id.
func (b *bench) replacement(ctx context.Context) {
	runs := b.failovers(ctx, "replacement", b.o.longRuns(), failoverKind{replaced: true})
	b.report.judge(goalReplacement, worstFigure("replacement: max lateness of the healthy members' records", runs, failoverRun.healthyLateness).
		detail("the dead member's: %.2f s", slices.Max(per(runs, failoverRun.deadLateness))))
}

// failover measures how late a dead member's records are with group.fast_failover.
func (b *bench) failover(ctx context.Context) {
	runs := b.failovers(ctx, "failover", min(b.o.shortRuns(), max(b.o.runs, 2)), failoverKind{fast: true})
	b.report.judge(goalFailover, worstFigure("failover: max lateness of a dead member's records", runs, failoverRun.deadLateness).
		detail("the healthy members': %.2f s", slices.Max(per(runs, failoverRun.healthyLateness))))
}

// exactFailover is like failover, under exactly-once and for all records: an open transaction also hides those of healthy members.
func (b *bench) exactFailover(ctx context.Context) {
	const name = "exactly-once failover"
	runs := b.failovers(ctx, name, min(b.o.shortRuns(), max(b.o.runs, 2)), failoverKind{fast: true, exactlyOnce: true})
	b.report.judge(goalExactFailover, worstFigure(name+": max lateness at a read_committed consumer", runs, failoverRun.visibleLateness))
}

func worstFigure(name string, runs []failoverRun, lateness func(failoverRun) float64) figure {
	all := per(runs, lateness)
	f := valueFigure(name, seconds, slices.Max(all))
	f.Runs = all
	return f
}

// failovers kills a member in each of n groups, and reports the violations of the delivery guarantees.
func (b *bench) failovers(ctx context.Context, name string, n int, kind failoverKind) []failoverRun {
	runs := repeat(n, func(int) failoverRun {
		b.say("%s: %d members at %d/s", name, members, failoverRate)
		return b.brief(time.Second).failoverOnce(ctx, kind)
	})
	reportFaults(b.report, name, runs...)
	return runs
}

func (b *bench) failoverOnce(ctx context.Context, kind failoverKind) (r failoverRun) {
	f := b.fixture(ctx)
	defer f.close()
	group := repeat(members, func(n int) *process { return f.startMember(kind, n) })
	awaitIdleGroup(ctx, group, readyWait)
	owned := group[0].ownedPartitions(ctx)

	// The window begins before the kill, to include the records that the member has sent but not committed.
	window := periodOf(time.Now().Add(failoverLead-time.Second), farAhead)
	var received []float64
	var delivered deliveries
	var judge func(deliveries) recoveryRun
	during(ctx, func(ctx context.Context) {
		if kind.exactlyOnce {
			received = b.cluster.consumeLateness(ctx, f.target, window)
		}
	}, func(ctx context.Context) {
		sent, killed := f.killDuringTraffic(ctx, kind, group)
		judge = func(d deliveries) recoveryRun { return judgeRecovery(d, sent, []int64{killed.UnixMilli()}) }
		for deadline := time.Now().Add(timeoutFor(sent)); judge(delivered).lost > 0 && time.Now().Before(deadline); {
			sleep(ctx, time.Second)
			delivered = b.cluster.read(ctx, f.target)
		}
		sleep(ctx, time.Second) // Let the consumer receive the last records.
	})

	r.recoveryRun = judge(delivered)
	dead, healthy := delivered.splitBySource(b.cluster.read(ctx, f.source), owned)
	r.dead = judge(dead).worst[0]
	r.onTimeAfter = judge(dead).onTimeAfter
	r.healthy = judge(healthy).worst[0]
	b.say("  max lateness: %.2f s in the dead member's partitions, %.2f s in the others; on time again after %.2f s; %d repeated",
		r.dead, r.healthy, r.onTimeAfter[0], r.repeated)
	if kind.exactlyOnce {
		if due := len(delivered.latenessIn(window)); len(received) != due {
			check(fmt.Errorf("the consumer received %d of the %d records that were due around and after the kill", len(received), due))
		}
		r.visible = slices.Max(received) / 1000
		b.say("  visible after at most %.2f s", r.visible)
	}
	return r
}

// startMember starts a member whose group settings are the defaults, except for fast failover. It does not wait.
func (f *fixture) startMember(kind failoverKind, member int) *process {
	p := f.process(settings{member: member, defaultGroup: true, exactlyOnce: kind.exactlyOnce})
	args := []string{"run"}
	if kind.fast {
		args = append(args, "--set", "group.fast_failover=true")
	}
	check(p.Start(args...))
	return p
}

// killDuringTraffic kills the group's first member, and sends records until the others have taken over its partitions.
func (f *fixture) killDuringTraffic(ctx context.Context, kind failoverKind, group []*process) (sent int, killed time.Time) {
	b := f.b
	records := generator(recipe{target: f.target, due: b.randomDue}.make)
	during(ctx, func(sending context.Context) {
		for sending.Err() == nil {
			sent += b.pace(ctx, f.source, failoverRate, records.from(sent))
		}
	}, func(ctx context.Context) {
		sleep(ctx, failoverLead-killGap)
		f.whileBusy(ctx, kind.busy, func(ctx context.Context) {
			sleep(ctx, killGap+rand.N(time.Second)) // The kill comes at a random point between two commits.
			victim, survivors := group[0], slices.Clone(group[1:])
			killed = time.Now()
			if kind.exactlyOnce {
				killed = f.freezeInTransaction(ctx, victim)
			}
			victim.Kill()
			victim.stopped = true
			if kind.replaced {
				f.reserveInstanceID()
				survivors = append(survivors, f.startMember(kind, members+1))
			}
			for _, p := range survivors {
				p.await(ctx, readyWait, slowPoll, "the takeover", func(s status) bool { return len(s.Partitions) == partitions/len(survivors) })
			}
			sleep(ctx, failoverTail)
		})
	})
	return sent, killed
}

// freezeInTransaction freezes a member at a moment when it has an open transaction in the target, which is the worst case for
// consumers. It returns that moment.
func (f *fixture) freezeInTransaction(ctx context.Context, p *process) time.Time {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	defer p.Signal(syscall.SIGKILL) // A frozen process could not be stopped after an error.
	for {
		p.Signal(syscall.SIGSTOP)
		frozen := time.Now()
		before := must(f.b.cluster.admin.Bounds(ctx, f.target))
		sleep(ctx, openAfter)
		for partition, now := range must(f.b.cluster.admin.Bounds(ctx, f.target)) {
			if was := before[partition]; was.Stable < was.End && now.Stable == was.Stable {
				return frozen
			}
		}
		p.Signal(syscall.SIGCONT)
		sleep(ctx, openAfter+rand.N(openAfter))
	}
}

// reserveInstanceID locks the instance id of the killed member, so that its replacement derives another, as a new pod does.
func (f *fixture) reserveInstanceID() {
	host, err := instance.ThisHost()
	if err != nil {
		return // Members derive no id on this system.
	}
	f.onClose(must(host.Acquire(f.source, nil)).Release)
}

func (p *process) ownedPartitions(ctx context.Context) (owned []int32) {
	var s struct{ Partitions []struct{ Partition int32 } }
	check(json.Unmarshal(must(p.Get(ctx, "/v1/status", nil)), &s))
	for _, part := range s.Partitions {
		owned = append(owned, part.Partition)
	}
	return owned
}

// splitBySource separates the deliveries of the records in some partitions of the source from the rest.
func (d deliveries) splitBySource(source deliveries, partitions []int32) (inside, outside deliveries) {
	isInside := map[int32]bool{}
	for _, r := range source {
		isInside[r.number] = slices.Contains(partitions, r.partition)
	}
	for _, r := range d {
		if isInside[r.number] {
			inside = append(inside, r)
		} else {
			outside = append(outside, r)
		}
	}
	return inside, outside
}

// awaitIdleGroup waits until each member has an equal share of the partitions and no pending record.
func awaitIdleGroup(ctx context.Context, group []*process, timeout time.Duration) {
	for _, p := range group {
		p.await(ctx, timeout, slowPoll, "an equal share of the partitions, with nothing pending", func(s status) bool {
			return s.Health.Ready && len(s.Partitions) == partitions/len(group) && s.pending() == 0
		})
	}
}
