package app

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/deadletter"
)

// troubles wraps a component's function that lists its problems, and converts each problem to this package's Trouble type.
func troubles[T scheduler.Trouble | forward.Trouble | deadletter.Degradation](list func() []T) func() []admin.Trouble {
	return func() (out []admin.Trouble) {
		for _, t := range list() {
			out = append(out, admin.Trouble(t))
		}
		return out
	}
}

// healthInterval is how often the components are polled for problems, to log when each problem begins and ends.
const healthInterval = time.Second

// health tracks whether the process is ready, and the reasons why any component is degraded. The mutex guards every field.
type health struct {
	log     *zap.Logger
	sources []func() []admin.Trouble
	member  func() (bool, string)

	mu    sync.Mutex
	phase string                 // starting, running, stopping
	known map[admin.Trouble]bool // the reasons already logged, without their Detail
}

func newHealth(log *zap.Logger) *health {
	return &health{log: log.Named("health"), phase: "starting", known: map[admin.Trouble]bool{}}
}

func (h *health) set(phase string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.phase = phase
}

// attach sets the readiness check, and the functions that list why components are degraded. Call it once the components exist.
func (h *health) attach(member func() (bool, string), sources ...func() []admin.Trouble) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.member = member
	h.sources = sources
}

func (h *health) now() admin.Health {
	h.mu.Lock()
	phase := h.phase
	member := h.member
	sources := h.sources
	h.mu.Unlock()
	out := admin.Health{}
	for _, troubles := range sources {
		out.Degraded = append(out.Degraded, troubles()...)
	}
	out.DegradedParts = len(out.Degraded)
	slices.SortFunc(out.Degraded, func(a, b admin.Trouble) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Subject, b.Subject))
	})
	switch {
	case phase != "running":
		out.Why = phase
	case member != nil:
		out.Ready, out.Why = member()
	}
	return out
}

// watch polls the components until ctx ends. It logs what has changed, and passes each result to the function each.
func (h *health) watch(ctx context.Context, each func(admin.Health)) {
	for wait.Sleep(ctx, healthInterval) {
		current := h.now()
		h.logChanges(current)
		each(current)
	}
}

// logChanges logs each reason why the process is degraded: once when it appears, and once when it clears.
func (h *health) logChanges(current admin.Health) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seen := map[admin.Trouble]bool{}
	for _, t := range current.Degraded {
		key := admin.Trouble{Reason: t.Reason, Subject: t.Subject}
		seen[key] = true
		if !h.known[key] {
			h.log.Warn("degraded", zap.String("reason", t.Reason), zap.String("subject", t.Subject), zap.String("detail", t.Detail))
		}
	}
	for key := range h.known {
		if !seen[key] {
			h.log.Info("no longer degraded", zap.String("reason", key.Reason), zap.String("subject", key.Subject))
		}
	}
	h.known = seen
}
