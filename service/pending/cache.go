package pending

import (
	"context"
	"errors"
	"slices"
	"sync"

	"delay-scheduler/internal/offset"
)

const (
	// cacheBytes is the size limit of a Cache. It is enough for the progress records that describe 30 million pending records at
	// scattered offsets.
	cacheBytes = 8 << 20
	// cacheOverhead is the memory of a cache entry, in bytes, without its value.
	cacheOverhead = 128
)

// Cache keeps records of the progress topic between calls. A running group commits every few seconds, but
// consecutive commits refer to mostly the same progress records. The zero value is an empty cache, and it is
// safe for concurrent use.
type Cache struct {
	mu     sync.Mutex // guards the fields below
	values map[offset.Address][]byte
	bytes  int
}

func (c *Cache) get(at offset.Address) (value []byte, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, found = c.values[at]
	return value, found
}

// put adds a progress record to the cache, and evicts random others if the cache is full. Evicting the oldest would
// be worse: the records are always read in the same order, so once they exceeded the cache, every read would miss.
func (c *Cache) put(at offset.Address, value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(at)
	c.bytes += len(value) + cacheOverhead
	for other := range c.values {
		if c.bytes <= cacheBytes {
			break
		}
		c.remove(other)
	}
	if c.values == nil {
		c.values = map[offset.Address][]byte{}
	}
	c.values[at] = value
}

func (c *Cache) remove(at offset.Address) {
	if value, found := c.values[at]; found {
		c.bytes -= len(value) + cacheOverhead
		delete(c.values, at)
	}
}

type cachedReader struct {
	offset.ProgressReader

	cache   *Cache
	refresh bool // bypass the cache and read every record from Kafka
	hit     bool // a record came from the cache
}

func (r *cachedReader) ReadProgress(ctx context.Context, at offset.Address) ([]byte, error) {
	if value, found := r.cache.get(at); found && !r.refresh {
		r.hit = true
		return value, nil
	}
	value, err := r.ProgressReader.ReadProgress(ctx, at)
	if err == nil {
		r.cache.put(at, slices.Clone(value)) // Clone the value, because it may be part of a larger fetch buffer.
	}
	return value, err
}

// load reads the progress records that a commit refers to, and returns the full set of completed offsets. A
// nil Cache reads everything from Kafka.
func (c *Cache) load(ctx context.Context, set *offset.Set, from offset.ProgressReader) (*offset.Set, error) {
	if c == nil {
		return set.Load(ctx, from)
	}
	r := &cachedReader{ProgressReader: from, cache: c}
	loaded, err := set.Load(ctx, r)
	if errors.Is(err, offset.ErrProgressGone) && r.hit { // The cached records may be from before the progress topic was recreated.
		r.refresh = true
		return set.Load(ctx, r)
	}
	return loaded, err
}
