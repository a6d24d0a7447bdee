package scheduler

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

const (
	// misspeltLogEvery is the least time between two log lines about one header of one topic.
	misspeltLogEvery = 10 * time.Minute
	// misspeltFor is how long a misspelling is listed after its last log line.
	misspeltFor = time.Hour
)

// misspellings keeps one recent example for each source topic and misspelt header. The zero value is ready to use.
type misspellings struct {
	mu  sync.Mutex // guards the map
	all map[topicHeader]misspelling
}

type topicHeader struct{ topic, meant string }

type misspelling struct {
	figures.Misspelling
	at time.Duration // boot time
}

// add reports whether it has kept the example, which it does once in misspeltLogEvery.
func (m *misspellings) add(c *kafkaio.Claim, offset int64, header []byte, meant string, boot time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := topicHeader{c.Topic, meant}
	if last, ok := m.all[key]; ok && boot-last.at < misspeltLogEvery {
		return false
	}
	if m.all == nil {
		m.all = map[topicHeader]misspelling{}
	}
	example := figures.Misspelling{Topic: c.Topic, Partition: c.Partition, Offset: offset, Header: string(header), Meant: meant}
	m.all[key] = misspelling{example, boot}
	return true
}

// Misspellings lists the recent misspellings of delay-name, delay-cancel and delay-expires-at, sorted by topic.
func (s *Scheduler) Misspellings() (recent []figures.Misspelling) {
	m := &s.metrics.misspellings
	m.mu.Lock()
	defer m.mu.Unlock()
	boot := s.parts.Clock.Boot()
	for key, one := range m.all {
		if boot-one.at < misspeltFor {
			recent = append(recent, one.Misspelling)
		} else {
			delete(m.all, key)
		}
	}
	slices.SortFunc(recent, func(a, b figures.Misspelling) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Meant, b.Meant))
	})
	return recent
}
