package spec

import "sync"

// maxCounted limits a Counter's memory, in words of 8 bytes.
const maxCounted = 1 << 20

// Span has the number of a schedule's runs in a time range, and the times of the last few. Last must not be modified.
type Span struct {
	Total int64
	Last  []int64
}

// Counter caches the results of Timing.Between, which is slow for a cron expression because it visits every run.
// The runs missed in a downtime are then counted only once for all schedules with the same expression and zone.
// The zero value is ready.
type Counter struct {
	mu    sync.Mutex // guards the fields below
	spans map[spanKey]Span
	words int
}

type spanKey struct {
	cron        *expression
	after, upTo int64
	keep        int
}

// Between is like Timing.Between. A nil timing has no runs.
func (c *Counter) Between(t *Timing, after, upTo int64, keep int) (s Span) {
	if t == nil || t.paused {
		return s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key := spanKey{t.cron, max(after, t.start-1), min(upTo, t.end), keep}
	if known, ok := c.spans[key]; ok {
		return known
	}
	s.Total, s.Last = t.Between(after, upTo, keep)
	if t.cron != nil {
		if c.spans == nil || c.words > maxCounted {
			c.spans = map[spanKey]Span{}
			c.words = 0
		}
		c.spans[key] = s
		c.words += cap(s.Last) + 16
	}
	return s
}
