package manage

import (
	"fmt"
	"time"

	"delay-scheduler/internal/schedules/spec"
)

// recentStart is how old a start may be to have meant "now". An older one only says from where an interval counts.
const recentStart = time.Minute

// futureStart is a new or changed start that was far enough ahead when the plan was made.
type futureStart struct {
	name string
	at   time.Time
}

// startTooSoon reports whether a schedule that is written now may not apply to a run at its start.
func startTooSoon(start, now time.Time) bool { return start.Sub(now) <= spec.Notice }

// reviewNewStart warns of a start that is about now.
func (p *Plan) reviewNewStart(name string, start time.Time) {
	now := time.UnixMilli(p.now)
	switch {
	case !startTooSoon(start, now):
		p.futureStarts = append(p.futureStarts, futureStart{name, start})
	case now.Sub(start) <= recentStart:
		p.warn(name, fmt.Sprintf("its start has passed or is within %v, so a run at that time may not be sent: "+
			"choose a later start, or send that run with scheduler schedules trigger", spec.Notice))
	}
}

// reviewPassedStarts warns of the starts that were reached between the plan and its write, as while the user read the preview.
func (p *Plan) reviewPassedStarts(written time.Time) {
	var names []string
	for _, start := range p.futureStarts {
		if startTooSoon(start.at, written) {
			names = append(names, start.name)
		}
	}
	if names == nil {
		return
	}
	subject := fmt.Sprintf("schedule %.100q", names[0])
	if len(names) > 1 {
		subject += fmt.Sprintf(" and %d more", len(names)-1)
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf("%s: it was not written %v before its start, so a run at that time may not be sent: "+
		"look for it with scheduler schedules list, and send it with scheduler schedules trigger", subject, spec.Notice))
}
