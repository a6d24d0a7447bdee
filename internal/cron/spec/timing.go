package spec

import (
	"time"

	"delay-scheduler/internal/cron/calendar"
)

// Day is the interval from which each run counts as a period's work, such as a charge, that no later run replaces.
const Day = 24 * time.Hour

// Timing gives the times of a schedule's runs. It is immutable.
type Timing struct {
	// Exactly one of cron, every, days and months is set.
	cron               *expression
	every              int64
	days               int32
	months             int16
	paused             bool
	zone               *time.Location // nil if the record names none
	start, end, jitter int64
	missed             Missed // as the record gave it
}

type expression struct {
	*calendar.Cron
	text  [2]string // the expression and its zone
	doubt *calendar.Doubt
}

// Cron returns the schedule's cron expression, or nil if it has an interval. t may be nil.
func (t *Timing) Cron() *calendar.Cron {
	if t == nil || t.cron == nil {
		return nil
	}
	return t.cron.Cron
}

// Words says when a cron expression or a calendar interval fires. It returns "" for any other interval. t may be nil.
func (t *Timing) Words() string {
	switch {
	case t.Cron() != nil:
		return t.cron.Words()
	case t != nil && t.byCalendar():
		return t.calendar().Words()
	}
	return ""
}

// Doubt returns the doubt about the schedule's cron expression, or nil. t may be nil.
func (t *Timing) Doubt() *calendar.Doubt {
	if t.Cron() == nil {
		return nil
	}
	return t.cron.doubt
}

// Suspect reports whether the schedule may run at other times than its author meant. t may be nil.
func (t *Timing) Suspect() bool {
	doubt := t.Doubt()
	return doubt != nil && doubt.Level >= calendar.Suspect
}

// Paused reports whether the schedule is paused.
func (t *Timing) Paused() bool { return t.paused }

// Interval returns the length of the schedule's interval, with 30 days for a month, or 0 if it has a cron expression.
func (t *Timing) Interval() time.Duration {
	return time.Duration(t.every)*time.Millisecond + (time.Duration(t.days)+30*time.Duration(t.months))*Day
}

// Missed returns the schedule's policy for downtime. t may be nil.
func (t *Timing) Missed() Missed {
	switch {
	case t == nil:
		return MissedLatest
	case t.missed != "":
		return t.missed
	case t.start != 0 && t.Interval() >= Day:
		return MissedAll
	}
	return MissedLatest
}

// Definition returns the settings from which t was made.
func (t *Timing) Definition() Definition {
	d := Definition{
		Every: time.Duration(t.every) * time.Millisecond, Days: int(t.days), Months: int(t.months), Start: t.start, Missed: t.missed,
		Jitter: time.Duration(t.jitter) * time.Millisecond, Paused: t.paused,
	}
	if t.zone != nil {
		d.Zone = t.zone.String()
	}
	if t.cron != nil {
		d.Cron = t.cron.text[0]
	}
	if t.end != lastTime {
		d.End = t.end
	}
	return d
}

// Equal reports whether two timings have the same settings. Either may be nil.
func (t *Timing) Equal(o *Timing) bool {
	if t == o || t == nil || o == nil {
		return t == o
	}
	a := *t
	if a.Missed() == o.Missed() {
		a.missed = o.missed
	}
	if !a.byCalendar() || a.zone.String() == o.zone.String() { // A duration ignores its zone, and an expression has its own.
		a.zone = o.zone
	}
	if a.cron != nil && o.cron != nil && a.cron.text == o.cron.text {
		a.cron = o.cron
	}
	return a == *o
}

// Next returns the first scheduled time, without jitter, that is later than after. A paused or ended schedule has none.
func (t *Timing) Next(after int64) (at int64, ok bool) {
	if t.paused || after >= t.end {
		return 0, false
	}
	after = max(after, t.start-1)
	if t.cron != nil {
		at, ok = t.cron.Next(after)
		return at, ok && at <= t.end
	}
	at = t.run(t.runsUpTo(after))
	return at, at <= t.end
}

// run returns the time of an interval's run number n. Run 0 is at the start.
func (t *Timing) run(n int64) int64 {
	if t.byCalendar() {
		return t.calendar().Run(int(n)).UnixMilli()
	}
	return t.start + n*t.every
}

// runsUpTo returns how many runs an interval has from its start up to and including the given time.
func (t *Timing) runsUpTo(at int64) int64 {
	at = min(at, t.end)
	switch {
	case at < t.start:
		return 0
	case t.byCalendar():
		return int64(t.calendar().LastRun(time.UnixMilli(at))) + 1
	}
	return (at-t.start)/t.every + 1
}

// byCalendar reports whether the interval follows the zone's clock, and not elapsed time.
func (t *Timing) byCalendar() bool { return t.days != 0 || t.months != 0 }

func (t *Timing) calendar() calendar.Interval {
	return calendar.Interval{Start: time.UnixMilli(t.start).In(t.zone), Months: int(t.months), Days: int(t.days)}
}

// isNumbered reports whether each run in (after, upTo] has one number, so that they can be counted without visiting them.
func (t *Timing) isNumbered(after, upTo int64) bool {
	if t.byCalendar() {
		return !t.calendar().MayCoincide(time.UnixMilli(max(after, t.start)), time.UnixMilli(min(upTo, t.end)))
	}
	return t.cron == nil
}

// Due returns when a run is delivered: its scheduled time (nominal) plus a jitter that is derived from that time
// and the name.
func (t *Timing) Due(name string, nominal int64) int64 {
	if t.jitter == 0 {
		return nominal
	}
	return nominal + int64(mix(Hash(name)^uint64(nominal))%uint64(t.jitter+1))
}

// Delayed counts the runs scheduled in (after, upTo] that jitter delays beyond now, and returns when the last of them is due.
func (t *Timing) Delayed(name string, after, upTo, now int64) (count, lastDue int64) {
	if t.jitter == 0 {
		return 0, 0
	}
	for at, ok := t.Next(max(after, now-t.jitter)); ok && at <= upTo; at, ok = t.Next(at) {
		if due := t.Due(name, at); due > now {
			count++
			lastDue = max(lastDue, due)
		}
	}
	return count, lastDue
}

// Hash returns a hash of a schedule's name. The function must never change, because commits store its results (Step.Hash).
func Hash(name string) uint64 {
	h := uint64(14695981039346656037) // FNV-1a, without the allocation of hash/fnv
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	return mix(h)
}

// mix makes every bit of the result depend on every bit of h.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// Between counts the runs scheduled in (after, upTo]. It also returns the times of the latest ones, at most keep,
// in ascending order.
func (t *Timing) Between(after, upTo int64, keep int) (total int64, last []int64) {
	at, ok := t.Next(after)
	if ok && at <= upTo && t.isNumbered(after, upTo) {
		before := t.runsUpTo(after)
		total = max(t.runsUpTo(upTo)-before-int64(keep), 0)
		at, ok = t.Next(t.run(before+total) - 1)
	}
	for ; ok && at <= upTo; at, ok = t.Next(at) {
		total++
		last = append(last, at)
		if len(last) > keep {
			last = last[1:]
		}
	}
	return total, last
}

// Last returns the scheduled time of the last run in (after, upTo].
func (t *Timing) Last(after, upTo int64) (at int64, ok bool) {
	if at, ok = t.Next(after); !ok || at > upTo {
		return 0, false
	}
	if t.cron == nil {
		return t.run(t.runsUpTo(upTo) - 1), true
	}
	for at < upTo { // Binary search: the answer is always in [at, upTo], and at is the time of a run.
		if next, ok := t.Next(at); !ok || next > upTo {
			break
		}
		middle := at + (upTo-at)/2
		if next, ok := t.Next(middle); ok && next <= upTo {
			at = next
		} else {
			upTo = middle
		}
	}
	return at, true
}
