package scheduler

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

// invalidLogEvery is the least time between two log lines about invalid records with one topic and reason.
const invalidLogEvery = time.Minute

// recentIntake tracks, for all partitions, whether each source topic's latest records are malformed. The zero value is ready to use.
type recentIntake struct {
	mu     sync.Mutex // guards the map and its values
	topics map[string]*topicIntake
}

// topicIntake has boot times.
type topicIntake struct {
	wellFormedAt time.Duration
	malformedAt  time.Duration
	malformed    figures.Intake // without its topic and ages
	loggedAt     map[delay.Reason]time.Duration
}

func (r *recentIntake) of(topic string, boot time.Duration) *topicIntake {
	if r.topics == nil {
		r.topics = map[string]*topicIntake{}
	}
	if r.topics[topic] == nil {
		longAgo := boot - figures.IntakeFor
		r.topics[topic] = &topicIntake{wellFormedAt: longAgo, malformedAt: longAgo, loggedAt: map[delay.Reason]time.Duration{}}
	}
	return r.topics[topic]
}

func (r *recentIntake) addWellFormed(topic string, boot time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(topic, boot)
	t.wellFormedAt = boot
	t.malformed = figures.Intake{}
}

func (r *recentIntake) addMalformed(c *kafkaio.Claim, offset int64, boot time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(c.Topic, boot)
	t.malformedAt = boot
	t.malformed = figures.Intake{Malformed: t.malformed.Malformed + 1, Partition: c.Partition, Offset: offset}
}

// mayLog returns true once in invalidLogEvery.
func (r *recentIntake) mayLog(topic string, reason delay.Reason, boot time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(topic, boot)
	if at, ok := t.loggedAt[reason]; ok && boot-at < invalidLogEvery {
		return false
	}
	t.loggedAt[reason] = boot
	return true
}

// RecentIntake describes each source topic with recent records. Those with the most malformed ones come first.
func (s *Scheduler) RecentIntake() (recent []figures.Intake) {
	r := &s.metrics.recentIntake
	r.mu.Lock()
	defer r.mu.Unlock()
	boot := s.parts.Clock.Boot()
	age := func(at time.Duration) time.Duration { return min(max(boot-at, 0), figures.IntakeFor) }
	for topic, t := range r.topics {
		if age(max(t.wellFormedAt, t.malformedAt)) == figures.IntakeFor {
			delete(r.topics, topic)
			continue
		}
		one := t.malformed
		one.Topic = topic
		one.WellFormedAge = age(t.wellFormedAt)
		if one.Malformed > 0 {
			one.MalformedAge = age(t.malformedAt)
		}
		recent = append(recent, one)
	}
	slices.SortFunc(recent, func(a, b figures.Intake) int {
		return cmp.Or(cmp.Compare(b.Malformed, a.Malformed), cmp.Compare(a.Topic, b.Topic))
	})
	return recent
}
