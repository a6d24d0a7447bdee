package manage

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/targets"
)

// countTimeout limits the count of waiting runs, which reads the source, so that a long log cannot hold up a change.
const countTimeout = 5 * time.Second

// WaitingNote describes the runs that wait for a paused target. It is empty if there are none.
func (c Change) WaitingNote() string { return waitingNote(c.Waiting) }

// WaitingNote describes the sum over all changes.
func (p *Plan) WaitingNote() string {
	var runs int64
	for _, c := range p.Changes {
		runs += c.Waiting
	}
	return waitingNote(runs)
}

func waitingNote(runs int64) string {
	if runs == 0 {
		return ""
	}
	return human.Plural(runs, "run waits", "runs wait") + " for a paused target, and will be sent when that is resumed"
}

// current returns the version whose runs may wait despite the change, or nil.
func (c Change) current() *version {
	if len(c.replaced) == 0 || c.Action == Resume {
		return c.triggered
	}
	return c.replaced[0]
}

// countWaiting sets Change.Waiting. A failure is only a warning, because the change does not depend on the count.
func (s *Service) countWaiting(ctx context.Context, p *Plan) {
	source, read := s.config.ScheduleSource(p.Topic)
	if !read || !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.current() != nil }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	paused, err := s.pausedTargets(ctx, p)
	if err != nil {
		p.topic.warnf("runs may wait for a paused target, because the pauses cannot be read: %v", err)
	}
	if len(paused) == 0 {
		return
	}
	if err := s.countPending(ctx, p, source, paused); err != nil {
		p.topic.warnf("runs may wait for a paused target, and cannot be counted: %v: list them with scheduler pending list --key NAME", err)
	}
}

func (s *Service) pausedTargets(ctx context.Context, p *Plan) (map[string]bool, error) {
	service, err := targets.NewService(s.config, zap.NewNop())
	if err != nil {
		return nil, err
	}
	defer service.Close()
	pauses, err := service.Pauses(ctx)
	paused := map[string]bool{}
	for _, c := range p.Changes {
		if v := c.current(); v != nil {
			if _, is := pauses.Of(v.Target); is {
				paused[v.Target] = true
			}
		}
	}
	return paused, err
}

func (s *Service) countPending(ctx context.Context, p *Plan, source string, paused map[string]bool) error {
	service, err := pending.New(s.config, pending.Options{})
	if err != nil {
		return err
	}
	defer service.Close()
	for i := range p.Changes {
		c := &p.Changes[i]
		v := c.current()
		if v == nil || !paused[v.Target] {
			continue
		}
		// Runs that are not due yet are in Change.Remaining.
		due := pending.Filter{Sources: []string{source}, Targets: []string{v.Target}, Key: []byte(v.Name), DueBefore: wall.Now().Add(time.Millisecond)}
		stats, err := service.Stats(ctx, pending.StatsQuery{Filter: due}, nil)
		if err != nil {
			return err
		}
		c.Waiting = stats.Pending
		if c.Action == Trigger {
			c.Waiting++
		}
	}
	return nil
}
