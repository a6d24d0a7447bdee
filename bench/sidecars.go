package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/proc"
)

const (
	sidecarMembers    = 30
	calculatedMembers = 300
	sidecarLimit      = 100 // records a second
	// startsAtOnce leaves the broker enough CPU time to answer the members that start.
	startsAtOnce = 6
)

var (
	kilobytesPerSecond = unit{"kB/s", 1}
	megabytes          = unit{"MB", 1}
)

// sidecarGroup is a group with more members than partitions.
type sidecarGroup struct {
	countedCluster
	f       *fixture
	setting sidecarSetting
	all     []*process
}

// sidecarSetting is what a group's configuration has beyond the sidecar example's.
type sidecarSetting struct {
	name                       string
	limited, fast, exactlyOnce bool
}

// sidecars counts what a group costs a broker if most of its members have no partition. A proxy counts the bytes of requests and
// responses. The cost of a join is what exceeds the idle traffic. The figures for calculatedMembers are extrapolated from the
// cheapest members.
func (b *bench) sidecars(ctx context.Context) {
	f := &fixture{b: b}
	defer f.close()
	c := f.countedCluster()
	c.withSidecars(ctx, sidecarSetting{name: "a rate limit", limited: true}, func(g *sidecarGroup) {
		g.countIdleAndJoin(ctx, goalIdleLimit)
		g.drainOnePartition(ctx, goalOneBacklog)
	})
	c.withSidecars(ctx, sidecarSetting{name: "fast failover", fast: true}, func(g *sidecarGroup) {
		g.countIdleAndJoin(ctx, goalIdleFailover)
	})
	c.withSidecars(ctx, sidecarSetting{name: "a rate limit and exactly-once", limited: true, exactlyOnce: true}, func(g *sidecarGroup) {
		g.drainOnePartition(ctx, goalExactBacklog)
	})
}

func (c countedCluster) withSidecars(ctx context.Context, s sidecarSetting, measure func(*sidecarGroup)) {
	c.say("sidecars: %s", s.name)
	g := &sidecarGroup{countedCluster: c, f: c.fixture(ctx), setting: s}
	defer g.f.close()
	c.create(ctx, map[string]string{"retention.ms": "-1"}, strings.TrimSuffix(g.f.source, "delay")+"dlq")
	if s.limited {
		c.create(ctx, map[string]string{"cleanup.policy": "compact"}, stateTopic(g.f.source))
	}
	size := sidecarMembers
	if c.o.quick {
		size = partitions + 5
	}
	g.grow(ctx, 1) // It creates the group's topics.
	for len(g.all) < size {
		g.grow(ctx, min(size-len(g.all), startsAtOnce))
	}
	sleep(ctx, c.o.window)
	measure(g)
}

func (g *sidecarGroup) clientID(member int) string { return fmt.Sprintf("%s.%d.", g.f.source, member) }

func (g *sidecarGroup) rowName(what string) string {
	return fmt.Sprintf("sidecars with %s: %s", g.setting.name, what)
}

// grow starts n more members, and waits until they have joined.
func (g *sidecarGroup) grow(ctx context.Context, n int) {
	for range n {
		id := g.clientID(len(g.all))
		p := &process{Scheduler: proc.Scheduler{Binary: g.o.bin, Files: filepath.Join(g.dir, id), Detach: true}}
		p.config = func() string { return g.config(id, p.Addr) }
		p.start()
		g.f.onClose(func() { p.Kill() }) // Each clean stop would wait for a rebalance.
		g.all = append(g.all, p)
	}
	for _, p := range g.all {
		p.await(ctx, readyWait, slowPoll, "the member to join", func(s status) bool { return s.Health.Ready })
	}
}

func (g *sidecarGroup) config(clientID, listen string) string {
	text := fmt.Sprintf(`kafka: {brokers: [%q], client_id: %s}
group: {id: %[3]s, fast_failover: %[4]t}
sources: [{topics: [%[3]s]}]
forward: {precision: 20ms}
memory: {budget: 32MiB, max_in_flight: 8MiB}
http: {listen: %[5]q}
`, g.cluster.brokers[0], clientID, g.f.source, g.setting.fast, listen)
	if g.setting.limited {
		text += fmt.Sprintf("targets: {limits: [{topics: [%s], rate: %d}]}\n", g.f.target, sidecarLimit)
	}
	if g.setting.exactlyOnce {
		text += "delivery: exactly-once\n"
	}
	return text
}

// count returns each member's traffic while work runs, and how many seconds that took.
func (g *sidecarGroup) count(work func()) (members groupTraffic, took float64) {
	read := func() groupTraffic {
		return repeat(len(g.all), func(n int) wireTraffic { return trafficOf(g.counts.Usage(g.clientID(n - 1))) })
	}
	before := read()
	began := time.Now()
	work()
	return read().plus(-1, before), time.Since(began).Seconds()
}

func (g *sidecarGroup) countIdleAndJoin(ctx context.Context, idleGoal goal) {
	// By default that covers one period of the metadata refresh, and of a standby's description of the group.
	counted, took := g.count(func() { sleep(ctx, 3*g.o.window) })
	idle := groupTraffic{}.plus(1/took, counted)
	standbys := idle.cheapest(len(idle) - partitions - watchingStandbys)
	rate := func(what string, t wireTraffic) figure {
		g.say("  %s, a second: %v", what, t)
		return valueFigure(g.rowName(what), kilobytesPerSecond, t.size()/1e3).detail("%.0f requests/s", t.requests)
	}
	g.report.judge(idleGoal, rate(fmt.Sprintf("%d idle members", len(idle)), idle.total()))
	g.report.add(rate("one standby", idle.mean(standbys)))
	g.report.add(rate(fmt.Sprintf("%d idle members, calculated", calculatedMembers), idle.steadyAt(calculatedMembers, standbys)))

	counted, took = g.count(func() {
		g.grow(ctx, 1)
		sleep(ctx, g.o.window/2)
	})
	join := counted.plus(-took, idle)
	amount := func(what string, t wireTraffic) figure {
		g.say("  %s: %v", what, t)
		return valueFigure(g.rowName(what), megabytes, t.size()/1e6).detail("%.0f requests", t.requests)
	}
	g.report.judge(goalJoin, amount("one more joins", join.total()))
	g.report.add(amount(fmt.Sprintf("one more joins %d, calculated", calculatedMembers), join.rebalanceAt(calculatedMembers, standbys)))
}

// drainOnePartition measures how much of the rate limit a single member can use.
func (g *sidecarGroup) drainOnePartition(ctx context.Context, rateGoal goal) {
	n := sidecarLimit * int(g.o.window.Seconds())
	key := appendKey(nil, 0)
	records := generator(recipe{target: g.f.target, due: at(time.Now())}.make)
	g.fill(ctx, g.f.source, n, records.edited(func(r *delay.Outgoing) { r.Key = key }))
	sleep(ctx, g.o.window)
	for _, p := range g.all {
		p.await(ctx, readyWait, slowPoll, "the backlog to be sent", func(s status) bool { return s.pending() == 0 })
	}
	delivered := g.cluster.read(ctx, g.f.target)
	name := g.rowName(fmt.Sprintf("backlog in one partition under %d/s", sidecarLimit))
	reportFaults(g.report, name, delivered.faults(n))
	times := slices.Sorted(slices.Values(delivered.lateness()))
	if len(times) < n {
		return
	}
	last := time.Duration(times[n-1]) * time.Millisecond
	took := last - time.Duration(times[0])*time.Millisecond
	_, most := windowRates(times, time.Second, last)
	g.say("  %d records in %v, at most %.0f in a second", n, took, most)
	g.report.judge(rateGoal, valueFigure(name, perSecond, float64(n)/took.Seconds()))
	g.report.zero(name+": above the limit", max(int(most)-sidecarLimit, 0))
}
