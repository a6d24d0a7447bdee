package manage

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
)

// trigger is the run that a Trigger writes to the source.
type trigger struct {
	source     string
	definition spec.Definition
	timing     *spec.Timing
	// planned is the run's scheduled time, if Request.For has selected one. search then has what the source holds of it.
	planned int64
	search  *runSearch
}

// planTrigger plans one run of found[0], which is valid and has the definition d.
func (s *Service) planTrigger(p *Plan, d *spec.Definition, found []*version) error {
	source, read := s.config.ScheduleSource(p.Topic)
	if !read {
		return invalidf("no source reads %s, so the run would not be delivered: add it to sources", source)
	}
	p.trigger = &trigger{source: source, definition: *d, timing: found[0].timing}
	p.Changes = append(p.Changes, &Change{Action: Trigger, Schedule: s.describe(p.topic, found, p.now, shownRuns), triggered: found[0]})
	p.writes = append(p.writes, write{found[0].partition, d.Record(p.Topic), found[0].record})
	return nil
}

// planFor makes the plan's trigger the planned run that Request.For selects.
func (s *Service) planFor(ctx context.Context, p *Plan) error {
	t := p.trigger
	run, err := s.findPlannedRun(ctx, p, p.topic.find(t.definition.Name)[0])
	if err != nil {
		return err
	}
	current := recordOf(t.definition.Record(p.Topic))
	t.definition, _, _ = p.parser.Parse(run.version.record) // Ignore the error: the version has a timing.
	t.planned = run.at.UnixMilli()
	change := p.Changes[0]
	change.For = run.at
	if fields := contentDifferences(current, run.version.record); fields != "" {
		p.topic.warnf("the run goes to %s as the schedule was then; changed since: %s", t.definition.Target, fields)
	}
	if run.warning != "" {
		p.topic.warnf("%s", run.warning)
	}
	if run.objection != "" {
		p.NeedsForce = append(p.NeedsForce, run.objection)
	}
	return s.searchSource(ctx, p)
}

// sendTrigger writes the plan's run.
func (s *Service) sendTrigger(ctx context.Context, p *Plan) error {
	t := p.trigger
	if err := s.checkNotSentSince(ctx, t); err != nil {
		return err
	}
	_, err := s.write(ctx, t.source, write{partition: -1, record: audit.Write(t.run(wall.Now()), p.entry(Trigger))})
	return err
}

func (t *trigger) run(now time.Time) delay.Outgoing {
	if t.planned == 0 {
		at := now.UnixMilli()
		if next, _ := t.timing.Next(at - 1); next == at {
			at++ // Avoid a regular run's exact time, or consumers would take this run for a duplicate.
		}
		return t.definition.Run(t.source, at, at, 0)
	}
	// Kafka has no conditional write, so two operators may both find the run missing. Their records then have the same name, and
	// the second replaces the first before that is due. A forced repeat has seen the first, and so has another name.
	out := t.definition.Run(t.source, t.planned, now.Add(spec.Notice).UnixMilli(), 0)
	name := fmt.Appendf(nil, "run/%d/%x/%d", t.planned, spec.Hash(t.definition.Name), t.search.found)
	out.Headers = append(out.Headers, delay.Header{Key: []byte(delay.HeaderDelayName), Value: name})
	return out
}
