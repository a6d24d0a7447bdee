package scheduler

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/scheduler/internal/diskcache"
)

const (
	minCacheBytes = 16 << 10
	// fillTimeout is how long the cache waits for a batch before it turns to other partitions.
	fillTimeout = 15 * time.Second
)

var errFillTimeout = errors.New("fetch records for the payload cache: the broker does not answer")

// startCache starts the payload cache, if the options ask for one.
func (s *Scheduler) startCache(reg prometheus.Registerer) (err error) {
	if o := s.opts; o.CacheDir != "" {
		s.cache, err = diskcache.New(diskcache.Config{Dir: o.CacheDir, Size: o.CacheSize, Memory: o.CacheMemory, Open: o.openCacheFile}, s.log, reg)
	}
	return err
}

// CacheProblems returns what is wrong with the payload cache. Delivery does not depend on it.
func (s *Scheduler) CacheProblems() figures.CacheProblems {
	if s.cache == nil {
		return figures.CacheProblems{}
	}
	return s.cache.Problems()
}

// openCache returns a partition's part of the payload cache, or nil without a cache.
func (s *Scheduler) openCache(sc *scope) *diskcache.Partition {
	if s.cache == nil {
		return nil
	}
	return s.cache.Open(cacheSource{claim: sc.claim, source: sc.source, from: s.parts.Recaller}.read)
}

// cacheSource reads a partition's log for the payload cache, outside the loop.
type cacheSource struct {
	claim  Claim
	source Source
	from   Recaller
}

// read implements diskcache.Source. Its due times only sort the cache, so one that differs from the loop's causes only misses.
func (c cacheSource) read(ctx context.Context, offsets []int64, recordBytes int64, each func(*delay.Record, int64) bool) error {
	parser := delay.NewParser(c.claim.Topic, c.source.Rules)
	parser.StrictFrom(math.MaxInt64) // The loop has accepted these records.
	log := cursor{stream: c.from.Recall(c.claim.Topic, c.claim.Partition, c.claim.TopicID, ranges(offsets, nil, recordBytes))}
	defer log.close()
	for {
		select {
		case b, open := <-log.batches():
			if !open || b.Err != nil {
				return b.Err
			}
			log.beginBatch(b)
		case <-time.After(fillTimeout):
			return errFillTimeout
		case <-ctx.Done():
			return ctx.Err()
		}
		for i := range log.unread {
			rec := &log.unread[i]
			req, ref := c.source.JudgePending(parser, rec)
			if ref == nil && !each(rec, req.Due) {
				return nil
			}
		}
		log.endBatch()
	}
}
