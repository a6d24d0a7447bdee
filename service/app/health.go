package app

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/admin"
)

// healthInterval is how often the components are polled for problems, to log when each problem begins and ends.
const healthInterval = time.Second

// health tracks whether the process is ready, and the reasons why any component is degraded. The mutex guards every field.
type health struct {
	log     *zap.Logger
	sources []func() []kafkaio.Trouble
	member  func() (bool, string)

	mu    sync.Mutex
	phase string                   // starting, running, stopping
	known map[kafkaio.Trouble]bool // the reasons already logged, without their Detail
}

func newHealth(log *zap.Logger) *health {
	return &health{log: log.Named("health"), phase: "starting", known: map[kafkaio.Trouble]bool{}}
}

func (h *health) set(phase string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.phase = phase
}

// attach sets the readiness check, and the functions that list why components are degraded. Call it once the components exist.
func (h *health) attach(member func() (bool, string), sources ...func() []kafkaio.Trouble) {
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
	slices.SortFunc(out.Degraded, func(a, b kafkaio.Trouble) int {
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
	seen := map[kafkaio.Trouble]bool{}
	for _, t := range current.Degraded {
		key := kafkaio.Trouble{Reason: t.Reason, Subject: t.Subject}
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
