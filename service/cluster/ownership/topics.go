package ownership

import (
	"sync"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

const (
	// takeAfter is how long the other group must be without members before its topic is taken. It outlasts a redeployment.
	takeAfter = 10 * time.Minute
	// maxGap is the most time that counts between two answers, so that an outage of Kafka is not taken for the group's absence.
	maxGap = 30 * time.Second
)

// topicState is what a member remembers of a topic, across assignments.
type topicState struct {
	// taken is true once the member has found no group in its way. Its claim then stays, so it need not look again.
	taken bool
	// waiting is true if the member withdraws its claim.
	waiting        bool
	undecidedSince time.Time
	left           leftTopic // zero unless the topic is left alone
	reader         string    // the consumer group to which the topic was left last
}

// leftTopic is a topic that is left to another group.
type leftTopic struct {
	evidence.Left

	id          offset.TopicID
	own         map[int32]connection.Committed // our group's commits; they change if another member takes the topic
	mayHandOver bool                           // the other group has our safeguards, and has not been found to have crashed
	absentAt    time.Time                      // when the group was last found without members; zero if it has had some since
	absentFor   time.Duration
}

// observe notes whether the group has members for the topic.
func (t *leftTopic) observe(hasMembers bool, now time.Time) {
	switch {
	case hasMembers:
		t.absentAt = time.Time{}
		t.absentFor = 0
	case t.absentAt.IsZero():
		t.absentAt = now
	default:
		t.absentFor += min(now.Sub(t.absentAt), maxGap)
		t.absentAt = now
	}
}

// topics has the state of each topic, and tracks how much of it the member's group has published. The zero value is ready.
type topics struct {
	mu     sync.Mutex // guards all fields
	byName map[string]topicState
	member string // the id with which the member joined last

	changed chan struct{} // closed when a topic's field waiting changes; nil if it has since the last join
	// sent has the topics that waited in the latest request to join, and visible those of the latest that has succeeded.
	sent, visible map[string]bool
}

func (t *topics) get(topic string) topicState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byName[topic]
}

// put stores a topic's state, unless a concurrent search has taken the topic. It takes none whose claim was withdrawn meanwhile.
func (t *topics) put(topic string, state topicState) topicState {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.byName[topic]
	if before.taken {
		return before
	}
	state.taken = state.taken && !before.waiting
	if t.byName == nil {
		t.byName = map[string]topicState{}
	}
	t.byName[topic] = state
	if state.waiting != before.waiting && t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
	return state
}

// announce returns the topics that wait, for a request to join.
func (t *topics) announce() (waiting map[string]bool, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent = map[string]bool{}
	for topic, state := range t.byName {
		if state.waiting {
			t.sent[topic] = true
		}
	}
	t.changed = make(chan struct{})
	return t.sent, t.changed
}

// published notes that the member has joined. With a new id it was out of the group, and so were its claims.
func (t *topics) published(member string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.visible = t.sent
	for topic, state := range t.byName {
		if state.taken && member != t.member {
			delete(t.byName, topic)
		}
	}
	t.member = member
}

// withdrawn reports whether another group may see the member wait for a topic, now or after the next join.
func (t *topics) withdrawn(topic string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byName[topic].waiting || t.sent[topic] || t.visible[topic]
}
