package manage

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/targets"
)

// countTimeout limits the count of waiting runs, which reads the source, so that a long log cannot hold up a change.
const countTimeout = 5 * time.Second

// Runs selects the records that one schedule has written to its source.
type Runs struct{ Source, Target, Name string }

// A DueCounter counts the pending records that are already due, for each of runs. With an error, it returns the counts
// that it got before.
type DueCounter func(ctx context.Context, c *config.Config, runs []Runs) ([]int64, error)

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
	if s.countDue == nil || !read || !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.current() != nil }) {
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
	var changes []*Change
	var runs []Runs
	for i, c := range p.Changes {
		if v := c.current(); v != nil && paused[v.Target] {
			changes = append(changes, &p.Changes[i])
			runs = append(runs, Runs{Source: source, Target: v.Target, Name: v.Name})
		}
	}
	counts, err := s.countDue(ctx, s.config, runs) // Runs that are not due yet are in Change.Remaining.
	for i, count := range counts {
		changes[i].Waiting = count
		if changes[i].Action == Trigger {
			changes[i].Waiting++
		}
	}
	return err
}
