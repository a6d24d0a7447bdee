package ownership

import (
	"maps"
	"sync"

	"delay-scheduler/internal/offset"
)

// listings remembers the topics that were in all of a member's successful listings. Any other topic appeared while the member ran,
// so another group's commit there only shows which of the two noticed it first. The zero value has seen no listing.
type listings struct {
	mu     sync.Mutex // guards always
	always map[string]offset.TopicID
}

func (l *listings) add(listed map[string]offset.TopicID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.always == nil {
		l.always = map[string]offset.TopicID{}
		maps.Copy(l.always, listed)
	}
	maps.DeleteFunc(l.always, func(topic string, id offset.TopicID) bool {
		current, exists := listed[topic]
		return !exists || !id.Matches(current)
	})
}

// appeared reports whether a listing lacked the topic, or had an earlier one of its name.
func (l *listings) appeared(topic string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, inAll := l.always[topic]
	return l.always != nil && !inAll
}
