package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/targets"
)

// countTimeout limits each step of counting the runs that a change leaves, so that a long log cannot hold up the change.
const countTimeout = 5 * time.Second

var errCountSlow = fmt.Errorf("counting took over %v", countTimeout)

// Run identifies a run by its schedule's name and its schedule-time. Its duplicates, retries and snoozes have the same.
type Run struct {
	Name string
	Time int64
}

// PendingRun is the pending record of a run.
type PendingRun struct {
	Due    int64
	Target string
	Retry  bool // it is a retry or a snooze
	// Jittered is true if it is the run's first record, and due after the run's time.
	Jittered bool
}

// FoundRuns is what the sources have of some schedules' runs.
type FoundRuns struct {
	Pending map[Run]PendingRun
	// LastWritten has, by name, the time of the latest planned run that was seen in the source, pending or not.
	LastWritten map[string]int64
}

// A RunFinder searches once for the runs of the schedules in targets, which maps a name to its target. With an error, it returns
// what it has found.
type RunFinder func(ctx context.Context, c *config.Config, source string, targets map[string]string) (FoundRuns, error)

// current returns the version whose runs may be sent despite the change, or nil.
func (c Change) current() *version {
	if len(c.replaced) == 0 || c.Action == Resume {
		return c.triggered
	}
	return c.replaced[0]
}

// countUnsent sets the counts of the runs that are sent despite the plan's changes. A failure is only a warning, because no change
// depends on them.
func (s *Service) countUnsent(ctx context.Context, p *Plan) {
	now := wall.Now().UnixMilli()
	found, pauses, err := s.findRuns(ctx, p)
	ctx, cancel := context.WithTimeoutCause(ctx, countTimeout, errCountSlow)
	defer cancel()
	counter := unsentCounter{limits: s.limits, topic: p.topic, now: now, found: found, pauses: pauses, searchFailed: err != nil}
	err = cmp.Or(err, counter.count(ctx, p.Changes))
	if err != nil && !p.CountIncomplete {
		p.topic.warnf("more runs than are counted may still be sent: %v: look for them with scheduler pending list --key NAME", err)
	}
	p.CountIncomplete = err != nil
	p.countedAt = wall.Now()
}

// recountUnsent counts again after the plan was written, if its user took long to confirm.
func (s *Service) recountUnsent(ctx context.Context, p *Plan) {
	if !p.Written || p.request.Action == Trigger || wall.Since(p.countedAt) < spec.Notice {
		return
	}
	warnings := p.topic.warnings
	s.readProgress(ctx, p.topic)
	p.topic.warnings = nil
	s.countUnsent(ctx, p)
	p.Warnings = append(p.Warnings, p.topic.warnings...)
	p.topic.warnings = warnings
}

// findRuns searches for the runs of the schedules that the plan stops. Any other change reads the sources only if the target is paused.
func (s *Service) findRuns(ctx context.Context, p *Plan) (found FoundRuns, pauses state.Pauses, err error) {
	source, read := s.config.ScheduleSource(p.Topic)
	if s.finder == nil || !read || !slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.current() != nil }) {
		return found, pauses, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, countTimeout, errCountSlow)
	defer cancel()
	pauses, pausesErr := s.pauses(ctx)
	wanted := map[string]string{}
	for _, c := range p.Changes {
		if v := c.current(); v != nil {
			_, paused := pauses.Of(v.Target)
			c.searched = c.stops() || paused || pausesErr != nil
			if c.searched {
				wanted[v.Name] = v.Target
			}
		}
	}
	if len(wanted) > 0 {
		found, err = s.finder(ctx, s.config, source, wanted)
	}
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return found, pauses, err
}

func (s *Service) pauses(ctx context.Context) (state.Pauses, error) {
	service, err := targets.NewService(s.config, zap.NewNop())
	if err != nil {
		return nil, err
	}
	defer service.Close()
	return service.Pauses(ctx)
}
