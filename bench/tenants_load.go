package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/targets"
)

const (
	// recordsPerKey is how many successive records of a tenant share a key. It is small, so that a tenant has many partitions.
	recordsPerKey = 2
	// pausesAtOnce is how many tenants are paused concurrently.
	pausesAtOnce = 16
)

// cohort is a set of tenants with the same number of records, all with one due time.
type cohort struct {
	name          string
	tenants, each int
	after         time.Duration // from the run's due time to the cohort's
	paused        bool
}

func (c cohort) records() int { return c.tenants * c.each }

func (c cohort) tenant(number int) string { return c.name + "-" + strconv.Itoa(number) }

// generator returns the cohort's records, one of each tenant in turn. The byte after a value's due time is its rank in its key.
func (c cohort) generator(r recipe) generator {
	return func(first, n int) []delay.Outgoing {
		records := r.make(first, n)
		for i := range records {
			name := c.tenant((first + i) % c.tenants)
			nth := (first + i) / c.tenants
			records[i].Key = fmt.Appendf(nil, "%s/%d", name, nth/recordsPerKey)
			records[i].Value[dueDigits] = byte(nth % recordsPerKey)
			records[i].Headers = append(records[i].Headers, header(tenantHeader, name))
		}
		return records
	}
}

// tenantLoad describes the group and the records of a measurement of tenants.
type tenantLoad struct {
	name                   string
	members                int
	settings               settings
	targetRate, tenantRate int           // in records per second; 0: no limit
	valueBytes             int           // 0: the usual size
	lead                   time.Duration // from the first write to the due time; 0: just enough
	cohorts                []cohort      // in the order in which they are written
}

// tenantSettings returns the settings of "scheduler config init", with a tenant header.
func (b *bench) tenantSettings() settings {
	s := b.initSettings()
	s.tenantHeader = tenantHeader
	return s
}

func (w tenantLoad) records() int { return sum(per(w.cohorts, cohort.records)) }

// row returns the name of a figure.
func (w tenantLoad) row(what string) string {
	return fmt.Sprintf("tenants, %s: %s, group of %d", w.name, what, w.members)
}

// limits returns targets.limits as YAML, or "" if there are none.
func (w tenantLoad) limits(target string) string {
	switch {
	case w.targetRate == 0:
		return ""
	case w.tenantRate == 0:
		return fmt.Sprintf("[{topics: [%q], rate: %d/s}]", target, w.targetRate)
	}
	return fmt.Sprintf("[{topics: [%q], rate: %d/s}, {topics: [%q], rate: %d/s}]", target, w.targetRate, tenant.Join(target, "*"), w.tenantRate)
}

// tenantRun is a running group that has read all records of a load.
type tenantRun struct {
	*fixture
	tenantLoad
	group []*process
	due   time.Time
}

// withTenants starts a group and writes a load. It calls measure before the first record is due, and then drops what is left.
func (b *bench) withTenants(ctx context.Context, w tenantLoad, measure func(*tenantRun)) {
	n := w.records()
	b.say("tenants, %s: %d records, group of %d", w.name, n, w.members)
	lead := cmp.Or(w.lead, b.o.lead/5+time.Duration(n)*time.Second/leastLoadRate)
	withEnoughLead(b, lead, func(lead time.Duration) *tenantRun {
		r := &tenantRun{fixture: b.fixture(ctx), tenantLoad: w}
		defer r.close()
		r.startGroup(ctx)
		r.due = time.Now().Add(lead).Truncate(time.Millisecond)
		size := func(int) int { return cmp.Or(w.valueBytes, valueBytes) }
		for _, c := range w.cohorts {
			b.fill(ctx, r.source, c.records(), c.generator(recipe{target: r.target, due: at(r.due.Add(c.after)), size: size}))
		}
		r.awaitPending(ctx)
		measure(r)
		return r
	})
}

func (r *tenantRun) startGroup(ctx context.Context) {
	r.group = repeat(r.members, func(n int) *process {
		s := r.settings
		s.member = n - 1
		s.limits = r.limits(r.target)
		return r.process(s)
	})
	for _, c := range r.cohorts {
		if c.paused {
			r.pause(ctx, c)
		}
	}
	for _, p := range r.group {
		p.start()
	}
	awaitIdleGroup(ctx, r.group, readyWait)
}

// pause pauses a cohort's tenants through the service behind `scheduler targets pause`, which saves a process for each.
func (r *tenantRun) pause(ctx context.Context, c cohort) {
	for _, entry := range os.Environ() {
		// These variables override the file, and could point the pauses at the user's own cluster.
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "SCHEDULER_") {
			check(os.Unsetenv(name))
		}
	}
	service := must(targets.NewService(must(config.Load(r.group[0].ConfigFile(), nil)), zap.NewNop()))
	defer service.Close()
	pause := func(ctx context.Context, number int) error {
		_, err := service.Pause(ctx, targets.Request{Target: tenant.Join(r.target, c.tenant(number))})
		return err
	}
	began := time.Now()
	check(pause(ctx, 0)) // The first pause creates the state topic.
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(pausesAtOnce)
	for number := 1; number < c.tenants && ctx.Err() == nil; number++ {
		all.Go(func() error { return pause(ctx, number) })
	}
	check(all.Wait())
	r.b.say("  %d tenants paused in %v", c.tenants, time.Since(began).Round(10*time.Millisecond))
}

// awaitPending waits until the group has read all records. It fails with errNotPending if their due time is about to arrive.
func (r *tenantRun) awaitPending(ctx context.Context) {
	n := r.records()
	ctx, cancel := context.WithTimeoutCause(ctx, timeoutFor(n), fmt.Errorf("wait for %d pending records: timed out", n))
	defer cancel()
	for time.Until(r.due) > 2*slowPoll {
		if sum(per(r.group, func(p *process) int { return must(p.status(ctx)).pending() })) == n {
			return
		}
		sleep(ctx, slowPoll)
	}
	check(errNotPending)
}

type tenantDelivery struct {
	tenant, key   string
	rank          int   // among the records of its key
	due, appended int64 // in epoch ms
}

// tenantDeliveries are the records of a target. Those of one partition are in the order of their offsets.
type tenantDeliveries []tenantDelivery

// read returns what the target has by now.
func (r *tenantRun) read(ctx context.Context) (all tenantDeliveries) {
	r.b.cluster.each(ctx, r.target, func(record *delay.Record) {
		key := string(record.Key)
		name, _, _ := strings.Cut(key, "/")
		all = append(all, tenantDelivery{tenant: name, key: key, due: must(dueOf(record)), rank: int(record.Value[dueDigits]), appended: record.Timestamp})
	})
	return all
}

func (d tenantDeliveries) of(c cohort) tenantDeliveries {
	return slices.DeleteFunc(slices.Clone(d), func(r tenantDelivery) bool { return !strings.HasPrefix(r.tenant, c.name+"-") })
}

func (d tenantDeliveries) byTenant() map[string]tenantDeliveries {
	own := map[string]tenantDeliveries{}
	for _, r := range d {
		own[r.tenant] = append(own[r.tenant], r)
	}
	return own
}

func (d tenantDeliveries) times() []int64 {
	return per(d, func(r tenantDelivery) int64 { return r.appended })
}

// rateIn returns the records per second that were appended in a period.
func (d tenantDeliveries) rateIn(p period) float64 {
	within := slices.DeleteFunc(d.times(), func(ms int64) bool { return !p.contains(ms) })
	return 1000 * float64(len(within)) / float64(p.to-p.from)
}

// mostInASecond returns the number of records in the busiest sliding second.
func (d tenantDeliveries) mostInASecond() (most int) {
	times := d.times()
	slices.Sort(times)
	for first, ms := range times {
		end, _ := slices.BinarySearch(times, ms+1000)
		most = max(most, end-first)
	}
	return most
}

// tenantFaults counts the violations of the delivery guarantees that show before a backlog is through.
type tenantFaults struct {
	early, duplicated int
	overtaking        int // records that arrived without an earlier one of their key
}

func (d tenantDeliveries) faults() (f tenantFaults) {
	arrived := map[string]uint{} // by key, a bit for each rank
	for _, r := range d {
		own := uint(1) << r.rank
		switch earlier := own - 1; {
		case arrived[r.key]&own != 0:
			f.duplicated++
		case arrived[r.key]&earlier != earlier:
			f.overtaking++
		}
		arrived[r.key] |= own
		if r.appended < r.due {
			f.early++
		}
	}
	return f
}

func (f tenantFaults) plus(more tenantFaults) tenantFaults {
	return tenantFaults{f.early + more.early, f.duplicated + more.duplicated, f.overtaking + more.overtaking}
}

func (f tenantFaults) report(r *report, w tenantLoad) {
	r.zero(w.row("early"), f.early)
	r.zero(w.row("duplicated"), f.duplicated)
	r.zero(w.row("out of their key's order"), f.overtaking)
}
