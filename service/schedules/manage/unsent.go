package manage

import (
	"strings"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/safejson"
)

// unsent counts the runs that are sent despite a change, by what they wait for. Each run is in one count.
type unsent struct {
	paused    int64 // due, for a paused target
	due       int64 // due, for any other target
	unwritten int64 // due, and not in the source yet
	later     int64 // not due yet

	until         int64 // when the last of later is due
	jitter, retry bool  // why some of later are not due
}

func (u unsent) plus(o unsent) unsent {
	return unsent{
		paused: u.paused + o.paused, due: u.due + o.due, unwritten: u.unwritten + o.unwritten, later: u.later + o.later,
		until: max(u.until, o.until), jitter: u.jitter || o.jitter, retry: u.retry || o.retry,
	}
}

// Remaining counts the runs that are not due yet, and that a change does not stop: retries, snoozes and runs that jitter has delayed.
type Remaining struct {
	Runs  int64     `json:"runs"`  // an upper bound: some may have been skipped or cancelled
	Until time.Time `json:"until"` // when the last is due
}

func (c *Change) setUnsent(u unsent) {
	c.unsent = u
	c.Waiting = u.paused + u.due + u.unwritten
	c.Remaining = nil
	if u.later > 0 {
		c.Remaining = &Remaining{u.later, safejson.Time(u.until).UTC()}
	}
}

// Unsent describes the runs that are sent despite a change.
type Unsent struct {
	Notes []string // one for each thing that they wait for
	// Advice is set if a cancel alone does not stop them all.
	Advice string
}

// String joins the notes. It is empty if no run is left.
func (u Unsent) String() string { return strings.Join(u.Notes, "; ") }

// Unsent describes the runs that the change does not stop.
func (c Change) Unsent() Unsent { return c.unsent.describe() }

// Unsent describes the sum over all changes.
func (p *Plan) Unsent() Unsent {
	var sum unsent
	for _, c := range p.Changes {
		sum = sum.plus(c.unsent)
	}
	u := sum.describe()
	if p.CountIncomplete {
		u.Notes = append(u.Notes, "the count of runs that are still sent is incomplete")
	}
	return u
}

func (u unsent) describe() Unsent {
	var notes []string
	advice := ""
	if u.paused > 0 {
		notes = append(notes, human.Plural(u.paused, "run waits", "runs wait")+" for a paused target, and will be sent when that is resumed")
	}
	if u.due > 0 { // One that was sent since the last commit still looks pending.
		notes = append(notes, "up to "+human.Plural(u.due, "run is", "runs are")+" due and will still be sent, such as to a failing or limited target")
	}
	if u.unwritten > 0 {
		notes = append(notes, "up to "+human.Plural(u.unwritten, "run is", "runs are")+" due but not written yet, and will be sent when a scheduler runs")
		advice = "a run can be cancelled only once it is written, so pause its target before a scheduler starts"
	}
	if u.later > 0 {
		notes = append(notes, "up to "+human.Plural(u.later, "earlier run is", "earlier runs are")+" still sent, "+u.whyLater()+
			"until "+safejson.Time(u.until).UTC().Format(runLayout))
	}
	return Unsent{Notes: notes, Advice: advice}
}

func (u unsent) whyLater() string {
	switch {
	case u.jitter && u.retry:
		return "because of jitter, a retry or a snooze, "
	case u.jitter:
		return "because of jitter, "
	case u.retry:
		return "because of a retry or a snooze, "
	}
	return ""
}
