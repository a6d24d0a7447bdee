package app

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/devbroker"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/dev/testclock"
	"delay-scheduler/service/http/httpserver"
)

// devClock connects the test clock to the rest of "scheduler dev". Its methods do nothing if it is nil.
type devClock struct {
	clock  *testclock.Clock
	tally  testclock.Tally
	broker *devbroker.Broker

	running context.Context   //nolint:containedctx // ends a step at shutdown, which a request's context must not
	driver  *testclock.Driver // valid once started is closed
	started chan struct{}
}

// openClock returns the test clock, or nil without one. It refuses a moved clock without the option: by the machine's
// clock, the directory's records and runs would be late by the whole offset.
func (o DevOptions) openClock() (*devClock, error) {
	clock, err := testclock.Open(o.Data)
	switch {
	case err != nil:
		return nil, err
	case o.TestClock:
		return &devClock{clock: clock, started: make(chan struct{})}, nil
	case clock.Offset() > 0:
		return nil, fmt.Errorf("data directory %s has a test clock that was moved to %s: add --test-clock, or choose another directory with --data DIR",
			o.Data, clock.Now().UTC().Format(time.RFC3339))
	}
	return nil, nil
}

// configure makes the broker stamp the topics that the scheduler reads.
func (t *devClock) configure(b *devbroker.Options, c *config.Config) {
	if t == nil {
		return
	}
	b.Clock = &devbroker.Clock{Now: t.clock.Now, Stamps: func(topic string) bool {
		_, isSource := c.SourceFor(topic)
		return isSource || c.IsScheduleTopic(topic)
	}}
}

// follow makes the test clock the process's calendar time, until restore is called.
func (t *devClock) follow(ctx context.Context) (restore func()) {
	if t == nil {
		return func() {}
	}
	t.running = ctx
	return wall.Follow(t.clock.Offset)
}

// ready allows steps.
func (t *devClock) ready(a *App) {
	if t == nil {
		return
	}
	p := a.parts.Load()
	system := testclock.System{
		Scheduler: p.scheduler, IsSchedule: a.config.IsScheduleTopic, LogEnds: t.broker.LogEnds, Failures: p.forwarder.Degraded,
		Tally: &t.tally, MaxHops: a.config.Targets.MaxHops,
	}
	if p.schedules != nil {
		system.Runner = p.schedules
	}
	if a.config.DeadLetters.Enabled {
		system.CheckIngest = func(ctx context.Context) deadletter.IngestStatus {
			backend, err := a.dlq.Backend()
			if err != nil {
				return deadletter.IngestStatus{State: deadletter.IngestFailing, Detail: err.Error()}
			}
			return backend.CheckIngest(ctx)
		}
	}
	t.driver = testclock.NewDriver(t.clock, system)
	close(t.started)
}

func (t *devClock) advance(caller context.Context, step testclock.Step) (*testclock.Result, error) {
	select {
	case <-t.started:
	default:
		return nil, testclock.ErrUnavailable
	}
	result, err := t.driver.Advance(t.running, caller, step)
	if err != nil && t.running.Err() != nil {
		return nil, testclock.ErrUnavailable
	}
	return result, err
}

// routes returns the routes under /v1/dev. They take the configured tokens, or else the console's.
func (t *devClock) routes(a *App) http.Handler {
	admits := httpserver.Admits(a.guard)
	if admits == nil {
		admits = func(r *http.Request) bool {
			scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
			matches := subtle.ConstantTimeCompare([]byte(token), []byte(a.consoleToken)) == 1
			return strings.EqualFold(scheme, "Bearer") && token != "" && matches
		}
	}
	return testclock.API{Clock: t.clock, Advance: t.advance, Advertise: t.broker.Advertise, Admits: admits, Log: a.log}.Handler()
}
