package app

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter"
)

// ingestInterval is how often the process checks, for its status reports, whether the dead-letter store is behind its topics. Each
// check sends requests to Kafka.
const ingestInterval = 30 * time.Second

// reporter collects the state of this process for the reports that it writes to the status topic.
type reporter struct {
	app    *App
	writer *status.Writer
	host   string
	mask   tenant.Mask
	behind atomic.Pointer[string] // which topics the dead-letter store has not read to their end; nil: none
	urgent string                 // the health, membership and pauses last seen; a change triggers a report at once
}

func newReporter(a *App) *reporter {
	r := &reporter{app: a, mask: setup.TenantMask(a.config)}
	r.host, _ = os.Hostname() // Without a host name, the process is known by its id.
	r.writer = status.NewWriter(a.config, r, a.log, a.registry)
	return r
}

// start begins to write this process's status reports and to read those of the other members. The returned function writes a last
// report and stops the writer.
func (r *reporter) start(hurry context.Context) (stop func()) {
	a := r.app
	reading, stopReading := context.WithCancel(context.WithoutCancel(hurry))
	writing, stopWriting := context.WithCancel(reading)
	var reader, writer sync.WaitGroup
	reader.Go(func() { a.group.Run(reading) })
	a.closers.AddFunc("status reader", func() {
		stopReading()
		reader.Wait()
	})
	writer.Go(func() { r.writer.Run(writing, hurry) })
	if a.dlqOnly || a.config.DeadLetters.Enabled {
		writer.Go(func() { r.watchIngest(writing) })
	}
	return func() {
		stopWriting()
		writer.Wait()
	}
}

func (r *reporter) watchIngest(ctx context.Context) {
	for pause := status.Interval; wait.Sleep(ctx, pause); {
		var behind *string
		pause = ingestInterval
		if ingest := r.app.dlq.CheckIngest(ctx); ingest.State == deadletter.IngestBehind {
			behind = &ingest.Detail
			pause = status.Interval // Check again soon, to report promptly when the store has caught up.
		}
		r.behind.Store(behind)
	}
}

// notice triggers a status report at once if the health, the group membership or the paused targets have changed. Only health.watch
// may call it.
func (r *reporter) notice(h admin.Health) {
	urgent := fmt.Append(nil, h.Ready, h.Why)
	for _, t := range h.Degraded {
		urgent = append(append(urgent, t.Reason...), t.Subject...)
	}
	if p := r.app.parts.Load(); p != nil {
		st := p.group.Status()
		urgent = fmt.Append(urgent, st.Member, st.Generation, st.Claims, slices.Sorted(maps.Keys(p.targets.Pauses())))
	}
	if string(urgent) != r.urgent {
		r.urgent = string(urgent)
		r.writer.Wake()
	}
}

// Report implements status.Process.
func (r *reporter) Report() *status.Report {
	a := r.app
	h := a.health.now()
	report := &status.Report{
		DLQOnly: a.dlqOnly, Host: r.host, Listen: a.Address(), Version: a.version, Started: a.started, Store: a.dlq.StoreID(),
		Ready: h.Ready, NotReady: h.Why, Troubles: h.Degraded, Lowered: a.lowered,
	}
	if a.dlqOnly || a.config.DeadLetters.Enabled {
		backlog, err := a.dlq.Backlog()
		report.DeadLetters = &status.DeadLetters{Open: backlog.Open, Groups: backlog.Groups}
		if err != nil {
			report.DeadLetters.Err = err.Error()
		}
		if behind := r.behind.Load(); behind != nil {
			report.DeadLetters.Behind = *behind
		}
	}
	if p := a.parts.Load(); p != nil {
		p.describe(report)
		report.Tenants = r.tenants(p)
	}
	return report
}

// tenants returns the largest backlogs of tenants. A retry counts under its business topic, as it does for a pause.
func (r *reporter) tenants(p *parts) *status.TenantReport {
	targets := &r.app.config.Targets
	if targets.TenantHeader == "" {
		return nil
	}
	largest := p.scheduler.TenantBacklogs(status.MaxTenants + 1)
	report := &status.TenantReport{More: len(largest) > status.MaxTenants, Masked: bool(r.mask)}
	pauses := p.targets.Decisions().Tenants
	for _, own := range largest[:min(len(largest), status.MaxTenants)] {
		b := status.TenantBacklog{Target: p.sources.BusinessOf(own.Target), Tenant: own.Tenant, Waiting: own.Waiting}
		b.Paused = pauses.Paused(b.Target, b.Tenant)
		if i := targets.LimitFor(b.Name()); i >= 0 && b.Tenant != "" {
			b.Limit = targets.Limits[i].String()
		}
		if r.mask {
			b = b.Digested()
		}
		report.Largest = append(report.Largest, b)
	}
	return report
}

// Forecast implements status.Process. Call it only while the process runs a scheduler.
func (r *reporter) Forecast(ctx context.Context) (*figures.Forecast, error) {
	return r.app.parts.Load().scheduler.Forecast(ctx)
}

// describe adds the scheduler's state to a report.
func (p *parts) describe(r *status.Report) {
	now := wall.Now()
	membership := p.group.Status()
	activity := p.forwarder.Activity()
	r.Member = membership.Member
	r.Generation = membership.Generation
	r.NoSources = membership.Idle
	r.Used = p.budget.Used()
	r.Budget = p.budget.Limit()
	r.Recent = activity.Recent
	r.Total = activity.Total
	r.Pauses = p.targets.Pauses()
	r.Lanes = slices.DeleteFunc(p.forwarder.Lanes(), func(l forward.LaneStatus) bool { return l.Error == "" && l.LastError == "" })
	r.Partitions = make([]status.Partition, 0, membership.Claims)
	r.Limited = map[string]int{}
	var keptBack []scheduler.PartitionStatus
	for st := range p.scheduler.EachPartition {
		partition := status.PartitionOf(&st, now)
		if st.Pending > 0 {
			// Retention runs on the machine's clock.
			partition.Margin, partition.MarginKnown = p.monitors.RetentionMargin(st.Topic, st.Partition, time.Now())
		}
		r.Partitions = append(r.Partitions, partition)
		for target, n := range st.Limited {
			r.Limited[target] += n
		}
		if len(st.KeptBack) > 0 {
			keptBack = append(keptBack, st)
		}
	}
	r.Retries = p.scheduler.RecentRetries()
	r.Repeats = p.scheduler.RepeatRisks()
	r.Intake = p.scheduler.RecentIntake()
	r.Misspellings = p.scheduler.Misspellings()
	r.Cache = p.scheduler.CacheProblems()
	r.Cache.Failure = cmp.Or(p.cacheOff, r.Cache.Failure)
	if p.schedules != nil {
		r.Schedules = p.schedules.Notes()
	}
	if p.detector != nil {
		r.Partitioners = p.detector.Choices()
	}
	r.Outages = monitor.Outages(p.sources.Guards, keptBack, now)
}
