package manage

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

const runLayout = "Mon 2006-01-02 15:04:05 MST"

// warn adds a warning about one schedule, up to maxProblems of them.
func (p *Plan) warn(name, text string) {
	p.warned++
	if p.warned <= maxProblems {
		p.topic.warnings = append(p.topic.warnings, fmt.Sprintf("schedule %.100q: %s", name, text))
	}
}

// reviewForm warns if the schedule d, which f defines, may not run as its author meant. It refuses a misread cron expression,
// unless the stored schedule already runs by it.
func (p *Plan) reviewForm(f *Form, d *spec.Definition) error {
	unlimited := *d
	unlimited.Paused = false
	unlimited.End = 0
	_, timing, err := p.parser.Parse(recordOf(unlimited.Record(p.Topic)))
	if err != nil {
		return err
	}
	stored := &version{}
	if found := p.topic.find(d.Name); found != nil && found[0].problem == nil {
		stored = found[0]
	}
	if doubt := timing.Doubt(); doubt != nil {
		if doubt.Level == calendar.Misread && d.Cron != stored.Cron {
			return errors.New(doubt.Text)
		}
		p.warn(f.Name, doubt.Text)
	}
	if d.Cron != stored.Cron || d.Zone != stored.Zone {
		p.reviewNewTimes(f, d, timing)
	}
	if text := calendar.ReviewZone(d.Zone); text != "" && d.Zone != stored.Zone {
		p.warn(f.Name, text)
	}
	after := p.now
	if first := timing.FirstRunNear(p.now); first != 0 && stored.timing == nil {
		after = first - 1
	}
	if text := p.reviewEnd(f, d, timing); text != "" {
		p.warn(f.Name, text)
	} else if next, _ := timing.Next(after); d.End != 0 && d.End != stored.End && next > d.End {
		p.warn(f.Name, "it has no run between now and its end")
	}
	return nil
}

// reviewNewTimes says what was translated, and how daylight saving affects the runs.
func (p *Plan) reviewNewTimes(f *Form, d *spec.Definition, timing *spec.Timing) {
	if typed := f.typedCron(); typed != d.Cron {
		p.warn(f.Name, fmt.Sprintf("cron expression %q is stored as %q", typed, d.Cron))
	}
	if typed := strings.TrimSpace(f.Zone); typed != d.Zone {
		p.warn(f.Name, fmt.Sprintf("time zone %q is stored as %s", typed, d.Zone))
	}
	if cron := timing.Cron(); cron != nil {
		if text := cron.ClockChange(time.UnixMilli(max(p.now, d.Start))); text != "" {
			p.warn(f.Name, text)
		}
	}
}

// reviewEnd returns a warning if the end is a date alone and that leaves out a run of that day. timing has no end.
func (p *Plan) reviewEnd(f *Form, d *spec.Definition, timing *spec.Timing) string {
	written, ok := notation.ReadTime(f.End)
	zone, err := calendar.Zone(d.Zone)
	if !ok || written.HasClock() || err != nil {
		return ""
	}
	end, err := written.Resolve(time.UnixMilli(p.now).In(zone), notation.Today)
	next, found := timing.Next(max(d.End, p.now))
	run := time.UnixMilli(next).In(end.Location())
	day := end.Format(time.DateOnly)
	if err != nil || !found || run.Format(time.DateOnly) != day {
		return ""
	}
	wholeDay := strings.Replace(strings.TrimSpace(f.End), day, day+" 23:59:59", 1)
	return fmt.Sprintf("the end %s means 00:00, so the run of %s and any later one are not sent: write %q to include that day",
		day, run.In(zone).Format(runLayout), wholeDay)
}

// explainProblem says why a stored record with this cron expression and zone is invalid. If one of the two is the cause, it says what
// to write. The parser's own text cannot, because dead letters are grouped by it.
func explainProblem(text, storedCron, storedZone string) string {
	typed := &Form{Cron: storedCron, Zone: storedZone}
	cron, zone, err := typed.translated()
	switch {
	case !strings.HasPrefix(text, "cron expression") && !strings.HasPrefix(text, "time zone"), storedCron+storedZone == "":
		return text
	case err != nil:
		return err.Error()
	case zone != storedZone:
		return fmt.Sprintf("time zone %q is not an IANA name: write %s", storedZone, zone)
	}
	return fmt.Sprintf("cron expression %q is in another dialect: write %q", storedCron, cron)
}
