package app

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/deadletter"
	"delay-scheduler/deadletter/api"
)

// deskPath is where the desk is served.
const deskPath = "/v1/dead-letters"

// How long it takes until a store that could not be opened is tried again.
const (
	openPause     = time.Second
	openPauseMost = 30 * time.Second
)

// clerk looks after dead letters: reads them, keeps them, alerts, and serves the desk. A
// scheduler beside it does not depend on any of that.
type clerk struct {
	config *config.Config
	guard  *guard
	log    *zap.Logger
	wanted bool // else it never works

	parts atomic.Pointer[deskParts] // nil until the store has been opened, and after the end
	why   atomic.Pointer[string]    // there are none
}

// run works until ctx ends, and closes everything. It waits for a store that is away; any
// other error is one that a person has to mend.
func (k *clerk) run(ctx, hurry context.Context) error {
	p, err := k.open(ctx)
	if p == nil {
		return err
	}
	k.parts.Store(p)
	m := membership{
		name: deskGroup(k.config), group: p.group, drain: p.reader.Drain, patience: k.config.Shutdown.DrainTimeout, log: k.log,
	}
	err = m.work(ctx, hurry)
	k.parts.Store(nil)
	stop, cancel := context.WithTimeout(hurry, closeWithin)
	defer cancel()
	return errors.Join(err, p.closing().run(stop, k.log))
}

// runBeside is run beside a scheduler: what would end the process is said, and tried again.
func (k *clerk) runBeside(ctx, hurry context.Context) {
	for ctx.Err() == nil {
		if err := k.run(ctx, hurry); err != nil {
			k.why.Store(new(err.Error()))
			k.log.Error("the DLQ service failed, restarting it", zap.Error(err))
		}
		sleep(ctx, openPauseMost)
	}
}

// open makes the parts. Without an error there are none if ctx has ended.
func (k *clerk) open(ctx context.Context) (*deskParts, error) {
	for pause := openPause; ctx.Err() == nil; pause = min(2*pause, openPauseMost) {
		p, err := newDeskParts(ctx, k.config, k.guard, k.log)
		if err == nil {
			k.why.Store(nil)
			return p, nil
		}
		if ctx.Err() == nil && !errors.Is(err, deadletter.ErrUnavailable) {
			return nil, err
		}
		k.why.Store(new(err.Error()))
		sleep(ctx, pause)
	}
	return nil, nil
}

// troubles are what keeps dead letters from being looked after.
func (k *clerk) troubles() (out []Trouble) {
	if why := k.why.Load(); why != nil {
		out = append(out, Trouble{Reason: deadletter.TroubleStore, Detail: *why})
	}
	p := k.parts.Load()
	if p == nil {
		return out
	}
	for _, t := range p.reader.Troubles() {
		out = append(out, Trouble(t))
	}
	if s := p.group.Status(); !s.Joined && !s.Idle && s.LastError != "" {
		out = append(out, Trouble{Reason: deadletter.TroubleUnread, Subject: "group " + deskGroup(k.config), Detail: s.LastError})
	}
	return out
}

// member says whether a process that does nothing else can work.
func (k *clerk) member() (bool, string) {
	p, why := k.parts.Load(), k.why.Load()
	switch {
	case why != nil:
		return false, *why
	case p == nil:
		return false, "opening the incident store"
	}
	return p.member()
}

// ServeHTTP implements http.Handler.
func (k *clerk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p := k.parts.Load(); p != nil {
		p.api.ServeHTTP(w, r)
		return
	}
	if !k.wanted {
		writeJSON(w, http.StatusNotFound, api.Problem{Code: "path", Message: "this process does not run the DLQ service: set dead_letters.enabled, or start scheduler dlq run"})
		return
	}
	why := "the incident store is not open yet"
	if told := k.why.Load(); told != nil {
		why = *told
	}
	writeJSON(w, http.StatusServiceUnavailable, api.Problem{Code: "unavailable", Message: why})
}

// Gather implements prometheus.Gatherer. The metrics are those of the present parts: when
// they are made anew, they begin anew.
func (k *clerk) Gather() ([]*dto.MetricFamily, error) {
	if p := k.parts.Load(); p != nil {
		return p.registry.Gather()
	}
	return nil, nil
}
