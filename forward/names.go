package forward

import (
	"time"

	"delay-scheduler/internal/kafkaio"
)

// namesPerLane sizes the cache of missing, forbidden and invalid topics: it holds this many names for each of Options.MaxLanes.
const namesPerLane = 4

// refusedName is the state that is kept for a missing, forbidden or invalid topic after its lane is dropped.
type refusedName struct {
	probedAt time.Duration
	err      *kafkaio.Error
	refused  refusals
	failed   int
}

// nameCache remembers missing, forbidden and invalid topics after their lanes are dropped. An application that invents many
// topic names makes lanes come and go. Without the cache, each new lane would repeat the metadata lookup and restart the topic's
// GiveUpAfter timer. The cache is bounded; a forgotten name is looked up again, within the rate limit.
type nameCache struct {
	limit  int
	byName map[string]refusedName
}

func newNameCache(most int) nameCache {
	return nameCache{limit: most, byName: map[string]refusedName{}}
}

func (c *nameCache) get(name string) (refusedName, bool) {
	n, ok := c.byName[name]
	return n, ok
}

func (c *nameCache) remove(name string) { delete(c.byName, name) }

// put stores a name. If the cache is full, it evicts the least recently probed name of a small sample.
func (c *nameCache) put(name string, n refusedName) {
	if len(c.byName) >= c.limit {
		const sample = 16 // Go's map order is random enough for sampling
		oldest := ""
		seen := 0
		for k, v := range c.byName {
			if seen == 0 || v.probedAt < c.byName[oldest].probedAt {
				oldest = k
			}
			seen++
			if seen == sample {
				break
			}
		}
		delete(c.byName, oldest)
	}
	c.byName[name] = n
}

// sweep removes the names that have not been probed for longer than keep.
func (c *nameCache) sweep(at, keep time.Duration) {
	for name, n := range c.byName {
		if at-n.probedAt > max(keep, lookupInterval) {
			delete(c.byName, name)
		}
	}
}

// tokenBucket is a rate limiter that allows bursts.
type tokenBucket struct {
	burst  float64
	rate   float64 // tokens added per second
	left   float64
	filled time.Duration
}

func newTokenBucket(most int, rate float64) tokenBucket {
	return tokenBucket{burst: float64(most), rate: rate, left: float64(most)}
}

func (a *tokenBucket) take(at time.Duration) bool {
	a.left = min(a.burst, a.left+(at-a.filled).Seconds()*a.rate)
	a.filled = at
	if a.left < 1 {
		return false
	}
	a.left--
	return true
}
