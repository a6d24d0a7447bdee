package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

const (
	tenantHeader = "tenant"
	// sharedRate is the target's limit, and tenantRate the default of its tenants, in records per second.
	sharedRate = 500
	tenantRate = 10
	// tenantsRampUp is the time after the due time that a measured rate leaves out.
	tenantsRampUp = time.Second
	// tenantsPatience is how long a measurement waits for records that are later than required.
	tenantsPatience = 10 * time.Second

	// The memory settings of the Helm chart.
	chartBudget   = "293MiB"
	chartInFlight = 32 << 20
)

var (
	goalResets      = goal{must: 2, unit: " s"}
	goalNewcomer    = goal{must: 3, unit: " s"}
	goalTenantsRate = goal{must: 85, atLeast: true, unit: " %"}
)

func isTenants(name string) bool { return strings.HasPrefix(name, "tenants-") }

// tenantMeasurements returns the measurements of tenants for each size of the group, which ends their names.
func tenantMeasurements(sizes ...int) (all []measurement) {
	for _, row := range []struct {
		name string
		run  func(*bench, context.Context, int)
	}{
		{"campaign", (*bench).tenantsCampaign},
		{"newcomer", (*bench).tenantsNewcomer},
		{"rates", (*bench).tenantsRates},
		{"many", (*bench).tenantsMany},
		{"pending", (*bench).tenantsPending},
		{"burst", (*bench).tenantsBurst},
	} {
		for _, size := range sizes {
			all = append(all, measurement{fmt.Sprintf("tenants-%s-%d", row.name, size), func(b *bench, ctx context.Context) { row.run(b, ctx, size) }})
		}
	}
	return all
}

// fewerIfQuick returns n, or a small part of it with the flag -quick.
func (b *bench) fewerIfQuick(n int) int {
	if b.o.quick {
		return n / 20
	}
	return n
}

// tenantsCampaign measures how late 120 tenants' password resets are, which fall due a second after another tenant's campaign.
// Only the target has a limit, so the campaign can use all of it.
func (b *bench) tenantsCampaign(ctx context.Context, size int) {
	resets := cohort{name: "reset", tenants: 120, each: 1, after: time.Second}
	w := tenantLoad{
		name: "campaign", members: size, settings: b.tenantSettings(), targetRate: sharedRate, valueBytes: 300,
		cohorts: []cohort{{name: "campaign", tenants: 1, each: b.fewerIfQuick(200_000)}, resets},
	}
	b.withTenants(ctx, w, func(r *tenantRun) { r.judgeLateness(ctx, "the resets' max lateness", resets, goalResets) })
}

// tenantsNewcomer measures how late a tenant's only record is, while 1,000 others have due records.
func (b *bench) tenantsNewcomer(ctx context.Context, size int) {
	newcomer := cohort{name: "newcomer", tenants: 1, each: 1, after: b.o.window}
	w := tenantLoad{
		name: "1,000 busy", members: size, settings: b.tenantSettings(), targetRate: sharedRate,
		cohorts: []cohort{{name: "busy", tenants: b.fewerIfQuick(1000), each: 30}, newcomer},
	}
	b.withTenants(ctx, w, func(r *tenantRun) { r.judgeLateness(ctx, "a newcomer's lateness", newcomer, goalNewcomer) })
}

// tenantsRates measures how much of its rate the slowest of 20 tenants gets. Their rates together are below the target's.
func (b *bench) tenantsRates(ctx context.Context, size int) {
	// A member that gets more than its part of the rate must not run out of records.
	limited := cohort{name: "limited", tenants: 20, each: 2 * members * tenantRate * int(b.o.window.Seconds())}
	w := tenantLoad{
		name: "20 with rates", members: size, settings: b.tenantSettings(), targetRate: sharedRate, tenantRate: tenantRate,
		cohorts: []cohort{limited},
	}
	b.withTenants(ctx, w, func(r *tenantRun) {
		got, window := r.readWindow(ctx)
		byTenant := got.byTenant()
		rates := repeat(limited.tenants, func(n int) float64 { return byTenant[limited.tenant(n-1)].rateIn(window) })
		b.report.judge(goalTenantsRate, valueFigure(w.row("the slowest tenant's share of its rate"), unit{"%", 0}, 100*slices.Min(rates)/tenantRate).
			detail("%.1f/s to %.1f/s", slices.Min(rates), slices.Max(rates)))
		r.judgeGuarantees(ctx, got)
	})
}

// tenantsMany measures the target's rate and the memory with due records of 10,000 tenants that have a rate, and of 2,000 paused
// ones.
func (b *bench) tenantsMany(ctx context.Context, size int) {
	paused := cohort{name: "paused", tenants: b.fewerIfQuick(2000), each: 30, paused: true}
	w := tenantLoad{
		name: "10,000 due", members: size, settings: b.tenantSettings(), targetRate: sharedRate, tenantRate: tenantRate,
		cohorts: []cohort{paused, {name: "active", tenants: b.fewerIfQuick(10_000), each: 30}},
	}
	b.withTenants(ctx, w, func(r *tenantRun) {
		got, window := r.readWindow(ctx)
		rate := got.rateIn(window)
		b.report.judge(goalTenantsRate, valueFigure(w.row("share of the target's rate"), unit{"%", 0}, 100*rate/sharedRate).detail("%.0f/s", rate))
		b.report.zero(w.row("sent for paused tenants"), len(got.of(paused)))
		r.judgeGuarantees(ctx, got)
	})
}

// tenantsPending measures the memory for the records of 100,000 tenants, none of them due, with the Helm chart's settings. The
// flag -far sets the number of records.
func (b *bench) tenantsPending(ctx context.Context, size int) {
	const each = 100
	s := b.tenantSettings()
	s.budget = chartBudget
	s.inFlight = chartInFlight
	w := tenantLoad{
		name: "100,000 pending", members: size, settings: s, targetRate: sharedRate, tenantRate: tenantRate, lead: farAhead,
		cohorts: []cohort{{name: "pending", tenants: max(b.o.far/each, 1), each: each}},
	}
	b.withTenants(ctx, w, func(r *tenantRun) {
		sleep(ctx, b.o.settle)
		r.judgeGuarantees(ctx, r.read(ctx))
	})
}

// tenantsBurst compares a burst of 1,000 tenants for a target without a limit, with and without targets.tenant_header. The records
// have the header in both. Their number is a fifth of the flag -n.
func (b *bench) tenantsBurst(ctx context.Context, size int) {
	const tenants = 1000
	w := tenantLoad{name: "burst", members: size, cohorts: []cohort{{name: "burst", tenants: tenants, each: max(b.o.records/5/tenants, 1)}}}
	var found tenantFaults
	lost := 0
	burst := func(s settings) (rate float64) {
		w.settings = s
		b.withTenants(ctx, w, func(r *tenantRun) {
			sleep(ctx, time.Until(r.due))
			b.awaitAppended(ctx, r.target, w.records())
			got := r.read(ctx)
			faults := got.faults()
			found = found.plus(faults)
			lost += w.records() - len(got) + faults.duplicated
			rate = got.rateIn(period{r.due.UnixMilli(), slices.Max(got.times()) + 1})
			b.say("  forwarded at %.0f/s", rate)
		})
		return rate
	}
	without, with := alternate(b.o.pairedRuns(),
		func(int) float64 { return burst(b.initSettings()) },
		func(int) float64 { return burst(b.tenantSettings()) })
	b.report.add(ratioFigure(w.row("throughput / without tenant_header"), perSecond, with, without))
	b.report.zero(w.row("lost"), lost)
	found.report(b.report, w)
}

// judgeLateness waits until a cohort has arrived, and reports its worst lateness. If records are still missing after
// tenantsPatience, it reports how late they are by then.
func (r *tenantRun) judgeLateness(ctx context.Context, what string, c cohort, g goal) {
	due := r.due.Add(c.after)
	sleep(ctx, time.Until(due)+time.Duration(g.must*float64(time.Second))) // Reading the target earlier would cost the scheduler CPU time.
	for {
		waited := time.Since(due)
		got := r.read(ctx)
		arrived := got.of(c)
		switch missing := c.records() - len(arrived); {
		case missing <= 0:
			late := float64(slices.Max(arrived.times())-due.UnixMilli()) / 1000
			r.b.report.judge(g, valueFigure(r.row(what), seconds, late))
		case waited >= tenantsPatience:
			f := valueFigure(r.row(what), seconds, math.Floor(waited.Seconds()))
			r.b.report.judge(g, f.detail("at least: %d of %d had not arrived", missing, c.records()))
		default:
			sleep(ctx, time.Second)
			continue
		}
		r.judgeGuarantees(ctx, got)
		return
	}
}

// readWindow waits until a rate can be measured. It returns all that has arrived, and the period to measure.
func (r *tenantRun) readWindow(ctx context.Context) (tenantDeliveries, period) {
	window := periodOf(r.due.Add(tenantsRampUp), r.b.o.window)
	sleep(ctx, time.Until(time.UnixMilli(window.to))+slowPoll)
	return r.read(ctx), window
}

// judgeGuarantees reports what every run must keep: the memory of its largest member, the limits and the rules of delivery.
func (r *tenantRun) judgeGuarantees(ctx context.Context, got tenantDeliveries) {
	report := r.b.report
	peak := slices.Max(per(r.group, func(p *process) int64 { return p.usage().peak }))
	documented := must(r.group[0].status(ctx)).Budget.Process
	report.judge(goalOverBudget, quotientFigure(r.row("peak RSS / documented total"), float64(peak)/float64(documented)).
		detail("%d MiB of %d MiB", peak>>20, documented>>20))
	report.zero(r.row("above the target's limit in a second"), max(got.mostInASecond()-r.targetRate, 0))
	if r.tenantRate > 0 {
		most := 0
		for _, own := range got.byTenant() {
			most = max(most, own.mostInASecond())
		}
		report.zero(r.row("above a tenant's rate in a second"), max(most-r.tenantRate, 0))
	}
	got.faults().report(report, r.tenantLoad)
}
