package alert

import (
	"slices"
	"time"

	"delay-scheduler/service/deadletter"
)

const (
	// maxDescribed is how many new or reopened error groups of one topic and class get their own alert in limitPeriod.
	// More are usually one error whose message quotes a value, such as a customer's name.
	maxDescribed = 5
	limitPeriod  = time.Hour
	// firstCountDelay is how long the first count waits for further groups.
	firstCountDelay = time.Minute
	// maxClasses bounds the memory, because producers choose the classes. Further ones share a limit for each topic.
	maxClasses = 10_000
)

type topicClass struct{ topic, class string }

// limiter bounds the alerts about new and reopened error groups, and counts the groups beyond the bound.
type limiter map[topicClass]*classLimit

type classLimit struct {
	described []deadletter.GroupID
	ends      time.Time // each count postpones it, so a lasting error gives one alert in limitPeriod
	count     Alert     // waits to be sent if its Groups is not 0
	due       time.Time // when count is sent; zero until a group is counted
}

func (c *classLimit) waiting() bool { return c.count.Groups > 0 }

func (c *classLimit) ended(now time.Time) bool { return !c.waiting() && !now.Before(c.ends) }

// admit reports whether a group gets its own alert. If not, a later count includes the group.
func (l limiter) admit(g deadletter.Group, now time.Time) bool {
	key := topicClass{g.Topic, truncate(nameLimit, g.Class)}
	if l[key] == nil && len(l) >= maxClasses {
		key.class = ""
	}
	c := l[key]
	if c == nil || c.ended(now) {
		c = &classLimit{ends: now.Add(limitPeriod)}
		l[key] = c
	}
	switch {
	case slices.Contains(c.described, g.ID):
		return true
	case len(c.described) < maxDescribed:
		c.described = append(c.described, g.ID)
		return true
	case c.due.IsZero():
		c.due = now.Add(firstCountDelay)
	}
	g.Class = key.class
	g.Pattern = ""
	g.Sample = ""
	c.count = Alert{Kind: KindMany, Group: g, Groups: c.count.Groups + 1}
	return false
}

// take returns the counts that are due, or all of them, and forgets the limits that have ended.
func (l limiter) take(now time.Time, all bool) (counts []Alert) {
	for key, c := range l {
		due := all || !now.Before(c.due)
		switch {
		case c.ended(now):
			delete(l, key)
		case c.waiting() && due:
			counts = append(counts, c.count)
			c.count = Alert{}
			c.ends = now.Add(limitPeriod)
			c.due = c.ends
		}
	}
	return counts
}

// untilDue returns the time until the next count is due, and at most limitPeriod.
func (l limiter) untilDue(now time.Time) time.Duration {
	least := limitPeriod
	for _, c := range l {
		if c.waiting() {
			least = min(least, c.due.Sub(now))
		}
	}
	return least
}
