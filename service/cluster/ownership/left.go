package ownership

import (
	"sync"
	"time"

	"delay-scheduler/internal/offset"
)

const (
	// takeAfter is how long the other group must be without members before its topic is taken. It outlasts a redeployment.
	takeAfter = 10 * time.Minute
	// maxGap is the most time that counts between two answers, so that an outage of Kafka is not taken for the group's absence.
	maxGap = 30 * time.Second
)

// leftTopics remembers the topics that are left alone, across assignments.
type leftTopics struct {
	mu     sync.Mutex // guards byName
	byName map[string]*leftTopic
}

type leftTopic struct {
	id        offset.TopicID
	group     string
	absentAt  time.Time // when the group was last found without members; zero if it has had some since
	absentFor time.Duration
}

func (l *leftTopics) add(topic string, id offset.TopicID, group string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = map[string]*leftTopic{}
	}
	l.byName[topic] = &leftTopic{id: id, group: group}
}

func (l *leftTopics) remove(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byName, topic)
}

// groupOf returns the group to which a topic is left, or "".
func (l *leftTopics) groupOf(topic string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.byName[topic]; t != nil {
		return t.group
	}
	return ""
}

// observe notes whether a topic's group has members for it. It forgets the topic after takeAfter without them, or if the topic was
// recreated.
func (l *leftTopics) observe(topic string, id offset.TopicID, hasMembers bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.byName[topic]
	switch {
	case t == nil:
		return
	case hasMembers:
		t.absentAt = time.Time{}
		t.absentFor = 0
	case t.absentAt.IsZero():
		t.absentAt = now
	default:
		t.absentFor += min(now.Sub(t.absentAt), maxGap)
		t.absentAt = now
	}
	if t.absentFor >= takeAfter || !t.id.Matches(id) {
		delete(l.byName, topic)
	}
}
