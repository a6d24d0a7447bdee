package diskcache

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/figures"
)

// The wait after a failure doubles from minBackoff to maxBackoff, because each attempt costs a read from Kafka or a timeout.
const (
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

const (
	writeTimeout = 10 * time.Second
	// failureShownFor outlasts the wait between two attempts, so a lasting failure is shown without a break.
	failureShownFor = 2 * maxBackoff
)

var errHanging = fmt.Errorf("no answer within %v", writeTimeout)

// health is the recent history of the disk.
type health struct {
	reads, writes    backoff
	failedAt, fullAt time.Time
	failure          error    // the last one
	shortage         shortage // the last one
	hanging          int      // the calls that are beyond writeTimeout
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
func isNew(lastSeen *time.Time) bool {
	absent := time.Since(*lastSeen)
	*lastSeen = time.Now()
	return absent > warnAgainAfter
}

func (c *Cache) failed(operation string, err error) {
	c.metrics.errors.WithLabelValues(operation).Inc()
	c.mu.Lock()
	c.health.failure = fmt.Errorf("%s: %w", operation, err)
	warn := isNew(&c.health.failedAt)
	c.mu.Unlock()
	if warn {
		c.log.Warn("the payload cache has failed, so payloads are read from Kafka: check the disk of memory.cache_dir",
			zap.String("operation", operation), zap.Error(err))
	}
}

// full reports that some pending records do not fit.
func (c *Cache) full(lacking shortage) {
	c.mu.Lock()
	c.health.shortage = lacking
	warn := isNew(&c.health.fullAt)
	c.mu.Unlock()
	if warn {
		c.log.Warn("the payload cache is full, so more is read from Kafka: " + string(lacking))
	}
}

// watchForHang reports a failure from writeTimeout on, until done is called.
func (c *Cache) watchForHang() (done func()) {
	count := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.health.hanging += n
	}
	timer := time.AfterFunc(writeTimeout, func() {
		c.failed(opWrite, errHanging)
		count(1)
	})
	return func() {
		if fired := !timer.Stop(); fired {
			count(-1)
		}
	}
}

// Problems returns what is wrong with the cache. It does not wait for the disk.
func (c *Cache) Problems() (p figures.CacheProblems) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health.hanging > 0 || time.Since(c.health.failedAt) < failureShownFor {
		p.Failure = c.health.failure.Error()
	}
	switch {
	case c.space.diskLimit < c.space.limit:
		size := int64(c.space.diskLimit) * int64(c.sizes.page)
		p.Shortage = fmt.Sprintf("it can use %d of %d MiB: %s, or lower memory.cache_size", size>>20, c.cfg.Size>>20, shortOfDisk)
	case c.health.shortage == "", c.health.shortage == shortOfDisk: // The disk has room again.
	case c.lacksRecordsLocked():
		p.Shortage = "it is full: " + string(c.health.shortage)
	}
	return p
}

func (c *Cache) lacksRecordsLocked() bool {
	for p := range c.partitions {
		if slices.ContainsFunc(p.sections, func(s *section) bool { return s.run.partial() }) {
			return true
		}
	}
	return false
}
