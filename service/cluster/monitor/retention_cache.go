package monitor

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
)

// RetentionCache caches each source topic's retention.ms, so that a partition loop never waits for a broker to
// get it. It also knows which topics carry: auto protects.
type RetentionCache struct {
	missed chan struct{} // signaled when a new topic is looked up

	mu     sync.Mutex // guards topics and its values
	topics map[string]*cachedRetention
}

type cachedRetention struct {
	retention time.Duration
	protected bool // carry: auto is known to work for the topic
	used      time.Time
	known     bool      // retention has been read at least once
	since     time.Time // the time of the last successful read; before that, when the topic was first looked up
	err       string    // the error of the last read
}

const (
	// carryRefresh is how often retention.ms is read for a source with carry. The interval is short, because carry must copy
	// pending records before that retention deletes them.
	carryRefresh = 5 * time.Second
	// carryRetry is the first retry interval if the retention.ms of a source with carry has never been read. It is short, because
	// the usual cause is brief: the broker that was asked has not yet learned of a new topic.
	carryRetry = 250 * time.Millisecond
	// unknownGrace and staleGrace are how long the retention.ms of a source with carry may be unreadable before the process
	// is degraded. unknownGrace applies if the value was never read, and staleGrace if an older value is cached.
	unknownGrace = 3 * time.Second
	staleGrace   = 30 * time.Second
)

// retentionUnused is how long a topic stays cached after its last lookup.
const retentionUnused = 5 * time.Minute

// NewRetentionCache returns an empty cache. Pass it in Options.Retention, and Set.Run keeps it up to date.
func NewRetentionCache() *RetentionCache {
	return &RetentionCache{missed: make(chan struct{}, 1), topics: map[string]*cachedRetention{}}
}

// Of returns a topic's retention, or 0 if it is unlimited or not known yet.
func (r *RetentionCache) Of(topic string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry := r.topics[topic]
	if entry == nil {
		entry = &cachedRetention{since: time.Now()}
		r.topics[topic] = entry
		wait.Signal(r.missed)
	}
	entry.used = time.Now()
	return entry.retention
}

// Protected reports whether carry: auto is known to keep a topic's pending records from its retention.
func (r *RetentionCache) Protected(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	entry := r.topics[topic]
	return entry != nil && entry.protected
}

// unreadable returns a warning if a topic's retention.ms has been unreadable for too long, or else "". Carry needs the value to
// copy pending records before Kafka deletes them.
func (r *RetentionCache) unreadable(topic string, now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e := r.topics[topic]; {
	case e == nil:
	case !e.known && now.Sub(e.since) > unknownGrace:
		return "nothing is carried while retention.ms cannot be read: " + cmp.Or(e.err, "no broker has answered")
	case e.known && e.err != "" && now.Sub(e.since) > staleGrace:
		return "carrying uses the last known retention.ms and would miss a change: " + e.err
	}
	return ""
}

func (r *RetentionCache) run(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, log *zap.Logger) {
	// Load each source's retention.ms while the group forms, so that the partitions know from the start which
	// records Kafka may delete. If this fails, each topic's value is loaded when the topic is assigned.
	topics, _ := inspect.SourceTopics(ctx, admin, c, nil)
	for _, t := range topics {
		r.Of(t.Name)
	}
	r.follow(ctx, c, func(topics []string) (map[string]map[string]string, map[string]string) {
		limited, cancel := wait.WithTimeout(ctx, retentionTimeout)
		defer cancel()
		r.readRights(limited, admin, c, topics) // First, or a protected topic would be reported in between.
		settings, failed := inspect.TopicConfigs(limited, admin, topics)
		for topic, why := range failed {
			log.Debug("retention.ms cannot be read: keeping the last value", zap.String("topic", topic), zap.String("error", why))
		}
		return settings, failed
	})
}

// readRights finds out which of the topics carry: auto protects. A topic that cannot be described keeps its last result.
func (r *RetentionCache) readRights(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config, topics []string) {
	auto := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !carriesAuto(c, topic) })
	states, err := admin.DescribeTopics(ctx, auto...)
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, state := range states {
		if entry := r.topics[topic]; entry != nil && state.Err == nil {
			entry.protected = preflight.AutoCarryWorks(preflight.Rights{Operations: state.Operations})
		}
	}
}

func carriesAuto(c *config.Config, topic string) bool {
	src, ok := c.SourceFor(topic)
	return ok && src.CarriesAuto()
}

// follow refreshes all cached topics at an interval and after a cache miss. It refreshes sources with carry: true
// more often, and retries a first read for those with auto.
func (r *RetentionCache) follow(ctx context.Context, c *config.Config, read func(topics []string) (settings map[string]map[string]string, failed map[string]string)) {
	uncarried := func(topic string) bool {
		src, ok := c.SourceFor(topic)
		return !ok || !src.CarriesAll()
	}
	tick := time.NewTicker(min(retentionInterval, max(c.Kafka.MetadataRefresh, time.Second)))
	defer tick.Stop()
	var carried <-chan time.Time
	var unknown []string
	for retries := 0; ; {
		var topics []string
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			topics = r.inUse()
		case <-r.missed:
			topics = r.inUse()
			retries = 0
		case <-carried:
			topics = slices.DeleteFunc(r.inUse(), func(topic string) bool { return uncarried(topic) && !slices.Contains(unknown, topic) })
		}
		settings, failed := read(topics)
		retry := wait.Backoff(carryRetry, carryRefresh, retries)
		// A source with auto may lack DescribeConfigs for good, so it gets only the quick retries.
		unknown = slices.DeleteFunc(r.store(topics, settings, failed), func(topic string) bool {
			retried := carriesAuto(c, topic) && retry < carryRefresh
			return uncarried(topic) && !retried
		})
		switch {
		case len(unknown) > 0:
			carried = time.After(retry)
			retries++
		case c.Carries():
			carried = time.After(carryRefresh)
		}
	}
}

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

// store caches the retention from each topic's settings, and returns the topics whose retention is still
// unknown.
func (r *RetentionCache) store(topics []string, settings map[string]map[string]string, failed map[string]string) (unknown []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, topic := range topics {
		entry := r.topics[topic]
		kept, limited, ok := preflight.Retention(settings[topic])
		if !ok {
			entry.err = cmp.Or(failed[topic], "the broker does not report it")
			if !entry.known {
				unknown = append(unknown, topic)
			}
			continue
		}
		entry.known = true
		entry.since = time.Now()
		entry.err = ""
		entry.retention = 0
		if limited {
			entry.retention = max(kept, time.Millisecond) // retention.ms=0 is a limit too, but 0 here means unlimited.
		}
	}
	return unknown
}
