package manage

import (
	"fmt"
	"math"
	"time"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
)

const (
	// shortestDay is a day on which the clocks go forward.
	shortestDay = 23 * time.Hour
	// cronGaps is how many gaps between its runs give a cron expression's interval. They span a week of daily runs.
	cronGaps = 8
)

// pastRun is a run that was due, whether or not a scheduler has written it yet. The zero value is none.
type pastRun struct {
	at     int64
	timing *spec.Timing
	// assumed is true if the run precedes the schedule's oldest record, and compaction may have removed the one that had it.
	assumed bool
}

func later(a, b pastRun) pastRun {
	if b.at > a.at {
		return b
	}
	return a
}

// lastDue returns the last run of the version's timing that a change at the given time does not stop.
func (v *version) lastDue(changed int64) (last pastRun) {
	if v.first != nil {
		last = pastRun{at: v.first.at, timing: v.first.timing}
	}
	if v.timing == nil {
		return last
	}
	since := v.periods[len(v.periods)-1].since
	after := since
	if v.forgotten && len(v.periods) == 1 && wall.Since(time.UnixMilli(since)) > spec.CompactionLag {
		after = 0
	}
	at, _ := v.timing.Last(after, changed+spec.Notice.Milliseconds())
	return later(last, pastRun{at, v.timing, at <= since})
}

// retiming is a change of a schedule's times.
type retiming struct {
	earlier  pastRun  // the last run before the version old
	old, new *version // old has no timing if the schedule does not exist
}

// tooSoon says why the change, if it is written now, may send one period's run twice. Otherwise it returns "".
func (r *retiming) tooSoon(parser *spec.Parser, now int64) string {
	last := later(r.earlier, r.old.lastDue(now))
	if last.at == 0 {
		return ""
	}
	after := max(now, last.at)
	next := r.new.nextIfResumed(parser, after)
	if first := r.new.first; first != nil && first != r.old.first {
		next = first.at
	}
	if next == 0 || next == r.old.nextIfResumed(parser, after) {
		return ""
	}
	period := intervalAfter(last.timing, last.at)
	if next-last.at >= period.Milliseconds()/2 || min(period, intervalAfter(r.new.timing, now)) < shortestDay {
		return ""
	}
	was := "was"
	if last.assumed {
		was = "was probably"
	}
	return fmt.Sprintf("its last run %s due on %s, and the next would follow on %s, in less than half its interval",
		was, showTime(last.at, r.new.Zone), showTime(next, r.new.Zone))
}

// nextIfResumed returns the next run, or 0. It ignores a pause, because a resume is not checked.
func (v *version) nextIfResumed(parser *spec.Parser, after int64) int64 {
	timing := v.timing
	if timing == nil {
		return 0
	}
	if v.Paused {
		d := v.Definition
		d.Paused = false
		_, timing, _ = parser.Parse(recordOf(d.Record(""))) // Ignore the error: the version is valid.
	}
	if next, ok := timing.Next(max(after, v.from)); ok {
		return next
	}
	return 0
}

// intervalAfter returns a timing's interval. That of a cron expression is the shortest gap between its next runs.
func intervalAfter(t *spec.Timing, at int64) time.Duration {
	cron := t.Cron()
	if cron == nil {
		return t.Interval()
	}
	shortest := time.Duration(math.MaxInt64)
	at, _ = cron.Next(at - 1)
	for range cronGaps {
		next, ok := cron.Next(at)
		if !ok {
			break
		}
		shortest = min(shortest, time.UnixMilli(next).Sub(time.UnixMilli(at)))
		at = next
	}
	return shortest
}

// checkRetimings sets NeedsForce for changes that are written at the given time.
func (p *Plan) checkRetimings(now int64) {
	if p.request.Action != Set {
		return
	}
	p.NeedsForce = nil
	found := 0
	for _, c := range p.Changes {
		if c.retiming == nil {
			continue
		}
		why := c.retiming.tooSoon(&p.parser, now)
		if why == "" {
			continue
		}
		found++
		if found <= maxProblems {
			p.NeedsForce = append(p.NeedsForce, fmt.Sprintf("the schedule %.100q would run twice in one period: %s", c.Schedule.Name, why))
		}
	}
	if found > maxProblems {
		p.NeedsForce = append(p.NeedsForce, fmt.Sprintf("so would %d more", found-maxProblems))
	}
}
