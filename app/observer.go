package app

import (
	"context"
	"sync"
	"time"

	"delay-scheduler/internal/cached"
	"delay-scheduler/internal/console/cluster"
	"delay-scheduler/internal/console/overview"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/inspect"
	"delay-scheduler/internal/monitor"
	"delay-scheduler/internal/setup"
	"delay-scheduler/internal/stage"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

const (
	// How often the console reads, while somebody looks. Each read from Kafka opens connections.
	forecastInterval = time.Second
	groupInterval    = 5 * time.Second
	surveyInterval   = 10 * time.Second
	observeTimeout   = 10 * time.Second

	// How long a page waits for a read before it shows the previous one, or that it is loading.
	forecastWait = 50 * time.Millisecond
	groupWait    = 250 * time.Millisecond
)

// observer gives the console's Overview and Cluster pages the state of the process.
type observer struct {
	app *App
	// probeAdmin is the probe's alone, so that no slow request looks like an outage.
	admin, probeAdmin *kafka.Admin

	probe    *monitor.BrokerProbe
	forecast *cached.Value[*figures.Forecast]
	survey   *cached.Value[[]stage.Stage]
	group    *cached.Value[inspect.Assignment]
}

func newObserver(a *App) *observer {
	o := &observer{app: a}
	o.probe = monitor.NewBrokerProbe(func(ctx context.Context) error {
		_, err := o.probeAdmin.ClusterID(ctx)
		return err
	})
	o.group = cached.New(groupInterval, observeTimeout, func(ctx context.Context) (inspect.Assignment, error) {
		return inspect.ReadAssignment(ctx, o.admin, a.config)
	})
	// Overview asks for these two only once the parts exist.
	o.forecast = cached.New(forecastInterval, observeTimeout, func(ctx context.Context) (*figures.Forecast, error) {
		return a.parts.Load().scheduler.Forecast(ctx)
	})
	var survey stage.Survey
	o.survey = cached.New(surveyInterval, observeTimeout, func(ctx context.Context) ([]stage.Stage, error) {
		return survey.Read(ctx, o.admin, a.parts.Load().sources)
	})
	return o
}

// start observes until the app's closers run. It does nothing if the console is off.
func (o *observer) start(ctx context.Context) (err error) {
	a := o.app
	if !a.config.Console.Enabled {
		return nil
	}
	for _, admin := range []**kafka.Admin{&o.admin, &o.probeAdmin} {
		if *admin, err = setup.Admin(a.config); err != nil {
			return err
		}
		a.closers.AddFunc("console client", (*admin).Close)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the pages also show the drain
	var running sync.WaitGroup
	for _, run := range []func(context.Context){o.probe.Run, o.forecast.Run, o.survey.Run, o.group.Run} {
		running.Go(func() { run(ctx) })
	}
	a.closers.AddFunc("console reads", func() {
		cancel()
		running.Wait()
	})
	return nil
}

// Overview implements overview.Process.
func (o *observer) Overview(ctx context.Context) overview.State {
	a := o.app
	h := a.health.now()
	s := overview.State{Ready: h.Ready, NotReady: h.Why, Troubles: consoleTroubles(h), Kafka: o.probe.Contact(), DLQOnly: a.dlqOnly}
	if a.dlqOnly || a.config.DeadLetters.Enabled {
		s.DeadLetters = &overview.DeadLetters{}
		s.DeadLetters.Backlog, s.DeadLetters.Err = a.dlq.Backlog()
	}
	if p := a.parts.Load(); p != nil {
		s.Scheduler = &overview.Scheduler{
			Survey: o.survey.Get(), Forecast: o.forecast.Await(ctx, forecastWait),
			Partitions: p.scheduler.Partitions(), Members: p.members.Size(), GroupPartitions: p.members.Partitions(), NoSources: p.group.Status().Idle,
			Pauses: p.targets.Pauses(), Activity: p.forwarder.Activity(), PendingHistory: p.monitors.PendingHistory(), Stages: p.monitors.Stages.Stages(),
		}
	}
	s.Now = time.Now()
	return s
}

// Cluster implements cluster.Process.
func (o *observer) Cluster(ctx context.Context) cluster.State {
	a := o.app
	s := cluster.State{Group: o.group.Await(ctx, groupWait), Kafka: o.probe.Contact(), Now: time.Now(), DLQOnly: a.dlqOnly}
	if p := a.parts.Load(); p != nil {
		s.Local = &cluster.Local{
			MemberID: p.members.MemberID(), Partitions: p.scheduler.Partitions(), Troubles: consoleTroubles(a.health.now()),
			Used: p.budget.Used(), Budget: p.budget.Limit(), Margin: p.monitors.RetentionMargin, Check: p.monitors.Check(), Development: a.skipPreflight,
		}
	}
	return s
}

// CheckAgain implements cluster.Process.
func (o *observer) CheckAgain() {
	if p := o.app.parts.Load(); p != nil {
		p.monitors.CheckAgain()
	}
}

func consoleTroubles(h Health) (all []scheduler.Trouble) {
	for _, t := range h.Degraded {
		all = append(all, scheduler.Trouble(t))
	}
	return all
}
