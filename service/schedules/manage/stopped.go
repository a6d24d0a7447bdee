package manage

import (
	"time"

	"delay-scheduler/internal/cron/spec"
)

// stops reports whether the change ends a schedule's runs.
func (c Change) stops() bool { return c.Action == Delete || c.Action == Pause }

// listStoppedRuns sets Change.StoppedRuns.
func (s *Service) listStoppedRuns(p *Plan) {
	certain := time.UnixMilli(p.now).Add(spec.Notice)
	for _, c := range p.Changes {
		switch c.Action {
		case Delete:
			c.StoppedRuns = c.Schedule.NextRuns
		case Pause:
			c.StoppedRuns = s.describe(p.topic, c.replaced, p.now, shownRuns).NextRuns
		}
		for len(c.StoppedRuns) > 0 && c.StoppedRuns[0].Before(certain) {
			c.StoppedRuns = c.StoppedRuns[1:]
		}
	}
}

// Previewed returns the schedule with the runs that a preview lists: those that the change stops, or else the next ones.
func (c Change) Previewed() Schedule {
	if c.stops() {
		c.Schedule.NextRuns = c.StoppedRuns
	}
	return c.Schedule
}
