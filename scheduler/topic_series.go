package scheduler

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// seriesKeptFor is how long a topic's metric series outlast its last partition here, so that a scrape gets their final values.
const seriesKeptFor = time.Minute

// topicSeries deletes the counters of topics that were deleted or are no longer assigned.
type topicSeries struct {
	vectors []*prometheus.CounterVec // those with the label topic

	mu     sync.Mutex               // guards usedAt, and orders each deletion before or after a new partition's use
	usedAt map[string]time.Duration // boot time
}

// use keeps a topic's series. A new partition calls it before it looks up its counters.
func (t *topicSeries) use(topic string, boot time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.usedAt == nil {
		t.usedAt = map[string]time.Duration{}
	}
	t.usedAt[topic] = boot
}

// expire deletes the series that no partition has used for seriesKeptFor. The partitions are sorted by topic.
func (t *topicSeries) expire(partitions []*partition, boot time.Duration) {
	var used string
	for _, p := range partitions {
		if p.claim.Topic == used {
			continue
		}
		if st := p.status.latest.Load(); st == nil || !st.Deleted() {
			used = p.claim.Topic
			t.use(used, boot)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, at := range t.usedAt {
		if boot-at < seriesKeptFor {
			continue
		}
		delete(t.usedAt, topic)
		for _, v := range t.vectors {
			v.DeletePartialMatch(prometheus.Labels{"topic": topic})
		}
	}
}
