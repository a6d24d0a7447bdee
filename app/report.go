package app

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/deadletter"
	"delay-scheduler/forward"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/cluster/status"
	"delay-scheduler/internal/figures"
	"delay-scheduler/scheduler"
)

// ingestInterval is how often the dead-letter store is compared with its topics for the reports. That takes requests to Kafka.
const ingestInterval = 30 * time.Second

// reporter gives the status writer the state of the process.
type reporter struct {
	app    *App
	writer *status.Writer
	host   string
	behind atomic.Pointer[string] // see status.DeadLetters.Behind
	urgent string                 // see notice
}

func newReporter(a *App) *reporter {
	r := &reporter{app: a}
	r.host, _ = os.Hostname() // Without a host name, the process is known by its id.
	r.writer = status.NewWriter(a.config, r, a.log, a.registry)
	return r
}

// start starts to write reports and to serve the group's view. The returned function writes the last report.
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
			behind, pause = &ingest.Detail, status.Interval // Tell soon that it has caught up.
		}
		r.behind.Store(behind)
	}
}

// notice asks for a report at once if the health, the membership or the pauses have changed. Only health.watch calls it.
func (r *reporter) notice(h Health) {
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
		Ready: h.Ready, NotReady: h.Why, Troubles: convertAll(h.Degraded, func(t Trouble) scheduler.Trouble { return scheduler.Trouble(t) }),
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
	}
	return report
}

// Forecast implements status.Process. A process has pending records only while its scheduler exists.
func (r *reporter) Forecast(ctx context.Context) (*figures.Forecast, error) {
	return r.app.parts.Load().scheduler.Forecast(ctx)
}

// describe adds the scheduler's state to a report.
func (p *parts) describe(r *status.Report) {
	now, membership, activity := time.Now(), p.group.Status(), p.forwarder.Activity()
	r.Member, r.Generation, r.NoSources = membership.Member, membership.Generation, membership.Idle
	r.Used, r.Budget, r.Recent, r.Total, r.Pauses = p.budget.Used(), p.budget.Limit(), activity.Recent, activity.Total, p.targets.Pauses()
	r.Lanes = slices.DeleteFunc(p.forwarder.Lanes(), func(l forward.LaneStatus) bool { return l.Error == "" && l.LastError == "" })
	r.Partitions, r.Limited = make([]status.Partition, 0, membership.Claims), map[string]int{}
	var keptBack []scheduler.PartitionStatus
	for st := range p.scheduler.EachPartition {
		partition := status.PartitionOf(&st, now)
		if st.Pending > 0 {
			partition.Margin, partition.MarginKnown = p.monitors.RetentionMargin(st.Topic, st.Partition, now)
		}
		r.Partitions = append(r.Partitions, partition)
		for target, n := range st.Limited {
			r.Limited[target] += n
		}
		if len(st.KeptBack) > 0 {
			keptBack = append(keptBack, st)
		}
	}
	r.Outages = monitor.Outages(p.sources.Guards, keptBack, now)
}
