package fetch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// leaderCache finds partition leaders. Concurrent lookups share a metadata request, so a broker failure that affects 500
// partitions costs only two requests. A topic's error is returned without a retry, so that a failing topic delays no other.
type leaderCache struct {
	handle *connection.Handle
	wake   chan struct{}

	mu      sync.Mutex // guards the fields below
	topics  map[string]leaderEntry
	wanted  map[string]struct{}
	changed chan struct{} // closed and replaced after each response
}

type leaderEntry struct {
	requestedAt time.Time
	err         error // no broker responded
	topic       connection.TopicMetadata
	brokers     map[int32]string
}

type leader struct {
	node  int32
	epoch int32
	addr  string
	id    offset.TopicID // zero on brokers without topic ids
}

func newLeaderCache(h *connection.Handle) *leaderCache {
	return &leaderCache{
		handle: h, wake: make(chan struct{}, 1), changed: make(chan struct{}),
		topics: make(map[string]leaderEntry), wanted: make(map[string]struct{}),
	}
}

func (l *leaderCache) run(ctx context.Context) {
	for {
		select {
		case <-l.wake:
			l.refresh(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (l *leaderCache) refresh(ctx context.Context) {
	l.mu.Lock()
	names := slices.Collect(maps.Keys(l.wanted))
	clear(l.wanted)
	l.mu.Unlock()
	if len(names) == 0 {
		return
	}
	asked := time.Now()
	m, err := l.handle.Metadata(ctx, names...)

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range names {
		a := leaderEntry{requestedAt: asked, err: err}
		if err == nil {
			var known bool
			a.brokers = m.Brokers
			if a.topic, known = m.Topics[name]; !known {
				a.topic.Err = sarama.ErrUnknownTopicOrPartition
			}
		}
		l.topics[name] = a
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leaderCache) invalidate(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.topics, topic)
}

// find returns the leader according to metadata requested after the given time.
func (l *leaderCache) find(ctx context.Context, topic string, partition int32, after time.Time) (leader, error) {
	for {
		l.mu.Lock()
		a, known := l.topics[topic]
		if known && a.requestedAt.After(after) {
			l.mu.Unlock()
			return a.leader(topic, partition)
		}
		l.wanted[topic] = struct{}{}
		changed := l.changed
		l.mu.Unlock()
		wait.Signal(l.wake)
		select {
		case <-changed:
		case <-ctx.Done():
			return leader{}, context.Cause(ctx)
		}
	}
}

func (a leaderEntry) leader(topic string, partition int32) (leader, error) {
	if a.err != nil {
		return leader{}, fmt.Errorf("look up the leaders of topic %s: %w", topic, a.err)
	}
	if errors.Is(a.topic.Err, sarama.ErrUnknownTopicOrPartition) {
		return leader{}, fmt.Errorf("topic %s: %w", topic, kafkaio.ErrGone)
	}
	if a.topic.Err != nil && !errors.Is(a.topic.Err, sarama.ErrLeaderNotAvailable) {
		return leader{}, fmt.Errorf("read metadata of topic %s: %w", topic, a.topic.Err)
	}
	p, ok := a.topic.Partitions[partition]
	if !ok {
		return leader{}, fmt.Errorf("topic %s has no partition %d", topic, partition)
	}
	addr, ok := a.brokers[p.Leader]
	if p.Leader < 0 || !ok {
		return leader{id: a.topic.ID}, connection.ErrNoLeader
	}
	return leader{node: p.Leader, epoch: p.Epoch, addr: addr, id: a.topic.ID}, nil
}
