package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"delay-scheduler/service/deadletter"
)

// maxQueued is how many error groups may have a queued alert. That is far more than anybody reads, even after
// the webhook was unavailable for an hour.
const maxQueued = 1000

// queue holds alerts by their subject.
type queue map[string]Alert

// add queues an alert in place of any queued alert of the same subject, and returns false if the queue is full.
// A KindRate alert inherits the Kind of the alert that it replaces, so that "new" and "reopened" are not lost. Counts add up.
func (q queue) add(a Alert) bool {
	subject := a.subject()
	before, waits := q[subject]
	if !waits && len(q) >= maxQueued {
		return false
	}
	if waits && a.Kind == KindRate {
		a.Kind = before.Kind
	}
	a.Groups += before.Groups
	q[subject] = a
	return true
}

// take empties the queue and returns its alerts: the counts, and then those with the most open dead letters.
func (q queue) take() []Alert {
	alerts := slices.Collect(maps.Values(q))
	clear(q)
	slices.SortFunc(alerts, func(a, b Alert) int {
		return cmp.Or(cmp.Compare(b.Groups, a.Groups), cmp.Compare(b.Group.Open, a.Group.Open), cmp.Compare(a.Group.ID, b.Group.ID))
	})
	return alerts
}

// maxRates is how many error groups have their rate tracked.
const maxRates = 10_000

type groupRates map[deadletter.GroupID]*groupRate

// of returns an error group's rate counter, creating it if needed. If there are already maxRates counters, it
// deletes those of idle groups that never alerted and, if that is not enough, arbitrary ones.
func (p groupRates) of(id deadletter.GroupID, now time.Time) *groupRate {
	if known := p[id]; known != nil {
		return known
	}
	if len(p) >= maxRates {
		maps.DeleteFunc(p, func(_ deadletter.GroupID, of *groupRate) bool { return of.alerted.IsZero() && of.add(0, now) == 0 })
	}
	for other := range p {
		if len(p) < maxRates {
			break
		}
		delete(p, other)
	}
	p[id] = &groupRate{}
	return p[id]
}

// slot is the width of the time buckets in which groupRate counts the last minute.
const slot = 5 * time.Second

// groupRate counts a group's dead letters in the last minute.
type groupRate struct {
	slots   [time.Minute / slot]int64
	newest  int64     // the latest time counted, in slots since the Unix epoch
	alerted time.Time // when the last rate alert was raised
}

// add counts n more dead letters, and returns the total of the last minute.
func (p *groupRate) add(n int64, now time.Time) int64 {
	at := now.UnixNano() / int64(slot)
	for p.newest = max(p.newest, at-int64(len(p.slots))); p.newest < at; {
		p.newest++
		p.slots[p.newest%int64(len(p.slots))] = 0
	}
	p.slots[p.newest%int64(len(p.slots))] += n
	var sum int64
	for _, s := range p.slots {
		sum += s
	}
	return sum
}
