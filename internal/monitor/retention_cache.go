package monitor

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/inspect"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
)

// RetentionCache keeps retention.ms of the sources, so that no partition loop waits for a
// broker to learn it.
type RetentionCache struct {
	missed chan struct{} // signaled when a new topic is looked up

	mu     sync.Mutex // guards topics and its values
	topics map[string]*cachedRetention
}

type cachedRetention struct {
	retention time.Duration
	used      time.Time
}

// retentionUnused is how long a topic stays cached after its last lookup.
const retentionUnused = 5 * time.Minute

// NewRetentionCache returns an empty cache. The Set that receives it keeps it up to date.
func NewRetentionCache() *RetentionCache {
	return &RetentionCache{missed: make(chan struct{}, 1), topics: map[string]*cachedRetention{}}
}

// Of returns a topic's retention, or 0 if it is unlimited or not known yet.
func (r *RetentionCache) Of(topic string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry := r.topics[topic]
	if entry == nil {
		entry = &cachedRetention{}
		r.topics[topic] = entry
		select {
		case r.missed <- struct{}{}:
		default:
		}
	}
	entry.used = time.Now()
	return entry.retention
}

// run refreshes the cache until ctx ends.
func (r *RetentionCache) run(ctx context.Context, admin *kafka.Admin, c *config.Config, log *zap.Logger) {
	// Loading the sources while the group forms makes the first counts exact. After an
	// error they are loaded when they are claimed.
	topics, _ := inspect.SourceTopics(ctx, admin, c, nil)
	for _, t := range topics {
		r.Of(t.Name)
	}
	tick := time.NewTicker(min(retentionInterval, max(c.Kafka.MetadataRefresh, time.Second)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-r.missed:
		}
		limited, cancel := context.WithTimeout(ctx, retentionTimeout)
		settings, failed := inspect.TopicConfigs(limited, admin, r.inUse())
		cancel()
		r.store(settings)
		for topic, why := range failed {
			log.Debug("retention.ms cannot be read: keeping the last value", zap.String("topic", topic), zap.String("error", why))
		}
	}
}

// inUse evicts the unused topics and returns the others.
func (r *RetentionCache) inUse() (topics []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, entry := range r.topics {
		if time.Since(entry.used) > retentionUnused {
			delete(r.topics, topic)
		} else {
			topics = append(topics, topic)
		}
	}
	return topics
}

func (r *RetentionCache) store(settings map[string]map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, entry := range r.topics {
		switch kept, limited, ok := preflight.Retention(settings[topic]); {
		case limited:
			entry.retention = max(kept, time.Millisecond) // retention.ms=0 is a limit too
		case ok:
			entry.retention = 0
		}
	}
}
