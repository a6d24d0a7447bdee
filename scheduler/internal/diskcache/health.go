package diskcache

import (
	"time"

	"go.uber.org/zap"
)

// The wait after a failure doubles from minBackoff to maxBackoff, because each attempt costs a read from Kafka or a timeout.
const (
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// health is the recent history of the disk.
type health struct {
	reads, writes    backoff
	failedAt, fullAt time.Time
}

type backoff struct {
	until time.Time
	last  time.Duration
}

func (b *backoff) active(now time.Time) bool { return now.Before(b.until) }

func (b *backoff) fail(now time.Time) {
	if b.active(now) {
		return
	}
	if now.Sub(b.until) > maxBackoff {
		b.last = 0
	}
	b.last = min(max(2*b.last, minBackoff), maxBackoff)
	b.until = now.Add(b.last)
}

// isNew notes that a problem has occurred, and reports whether to log it.
func (c *Cache) isNew(lastSeen *time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	absent := time.Since(*lastSeen)
	*lastSeen = time.Now()
	return absent > warnAgainAfter
}

func (c *Cache) failed(operation string, err error) {
	c.metrics.errors.WithLabelValues(operation).Inc()
	if c.isNew(&c.health.failedAt) {
		c.log.Warn("the payload cache has failed, so payloads are read from Kafka: check the disk of memory.cache_dir",
			zap.String("operation", operation), zap.Error(err))
	}
}

// full reports that the given setting is too small for all pending records.
func (c *Cache) full(setting string) {
	if c.isNew(&c.health.fullAt) {
		c.log.Warn("the payload cache is full, so more is read from Kafka: raise " + setting)
	}
}
