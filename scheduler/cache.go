package scheduler

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler/internal/diskcache"
)

const (
	minCacheBytes = 16 << 10
	// manyRereads is how many records must be read again before a cache is advised. Fewer cost a broker little.
	manyRereads = 20_000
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

// CheckCache returns why there can be no payload cache in a directory, or nil.
func CheckCache(dir string) error { return diskcache.Check(dir) }

// CacheProblems returns what is wrong with the payload cache, or that one is needed. Delivery does not depend on it.
func (s *Scheduler) CacheProblems() (p figures.CacheProblems) {
	if s.cache != nil {
		return s.cache.Problems()
	}
	var needed, read float64
	for st := range s.EachPartition {
		needed += float64(st.ReadBack)
		read += float64(st.ReadBack) * st.Amplification
	}
	if read >= manyRereads && read >= scatteredFrom*needed {
		p.Failure = fmt.Sprintf("it is off, and %.0f records are read again for each one needed: set memory.cache_dir to a directory on a disk", read/needed)
	}
	return p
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
	claim  kafkaio.Claim
	source Source
	from   kafkaio.Recaller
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
