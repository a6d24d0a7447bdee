package scheduler

import (
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const (
	progressEvery = 5 * time.Second
	// If a newly assigned partition's payloads exceed the memory budget, it keeps only those that fall due while it catches up, or
	// within rebuildKeeps afterwards. The estimate of the catch-up time assumes that the partition reads slowBytesPerMs, its share
	// of a slow disk's speed.
	rebuildKeeps   = 30 * time.Second
	slowBytesPerMs = 10 << 10
)

// rebuildLoad is the estimated size of the payloads in all partitions that are catching up after an assignment or reset.
type rebuildLoad struct {
	bytes  atomic.Int64
	budget *bucket.Budget
}

// rebuild tracks reading a partition up to the end offset that it had when it was assigned. Later records do not count,
// so constant traffic cannot prolong a rebuild.
type rebuild struct {
	*scope

	began, logged time.Duration // boot times of the rebuild's start and of its last log message
	from, target  int64         // the offsets to read; target is -1 until the first batch
	skippable     int64         // offsets in [from, target) that need no reading, because the commit says they are done
	records       int64
	done          bool

	load      *rebuildLoad
	bytes     int64 // this rebuild's estimated payload size, which is included in load.bytes
	keepUntil int64 // if memory is short, payloads due after this are not kept; epoch ms
}

func newRebuild(sc *scope, load *rebuildLoad) rebuild {
	boot := sc.clock.Boot()
	return rebuild{scope: sc, load: load, began: boot, logged: boot, target: -1}
}

func (r *rebuild) restartClock() {
	r.began = r.clock.Boot()
	r.logged = r.began
}

func (r *rebuild) estimate(offsets *offset.Tracker, b *kafkaio.Batch) {
	if r.target >= 0 {
		return
	}
	r.from = max(offsets.Next(), b.LogStart)
	r.target = b.LogEnd
	r.skippable = offsets.Skippable()
	if n := min(len(b.Records), 32); n > 0 {
		sample := 0
		for i := range n {
			sample += len(delay.Pack(&b.Records[i], nil, nil))
		}
		r.bytes = max(r.target-r.from-r.skippable, 0) * bucket.Cost(sample/n)
		r.load.bytes.Add(r.bytes)
	}
	r.keepUntil = r.clock.Now().Add(rebuildKeeps).UnixMilli() + r.bytes/slowBytesPerMs
}

// payloadLimit returns the latest due time for which payloads are kept in memory while the partition catches up. Later payloads
// would soon be dropped for lack of memory, and storing them first would double the catch-up time.
func (r *rebuild) payloadLimit() int64 {
	if r.done || r.load.bytes.Load() <= r.load.budget.Limit() {
		return math.MaxInt64
	}
	return r.keepUntil
}

func (r *rebuild) release() {
	r.load.bytes.Add(-r.bytes)
	r.bytes = 0
}

// judged reports whether every copy of a record that was in the log at assignment has been accepted or rejected. A read-ahead scan
// can achieve that before the main reader has caught up.
func (r *rebuild) judged(offsets *offset.Tracker) bool {
	return r.done || r.target >= 0 && offsets.JudgedTo() >= r.target
}

// progress returns the fraction of the rebuild that is done, and the estimated time left or 0 if that is unknown.
func (r *rebuild) progress(position int64, boot time.Duration) (share float64, left time.Duration) {
	switch {
	case r.done, r.target >= 0 && r.target <= r.from:
		return 1, 0
	case r.target < 0, position <= r.from:
		return 0, 0
	}
	share = min(1, float64(position-r.from)/float64(r.target-r.from))
	return share, time.Duration(float64(boot-r.began) * (1 - share) / share)
}

// advance counts a batch and reports whether it was the last of the rebuild.
func (r *rebuild) advance(offsets *offset.Tracker, records int, boot time.Duration) bool {
	if r.done {
		return false
	}
	r.records += int64(records)
	position := offsets.Next()
	r.done = position >= r.target && !offsets.Restoring()
	if r.done {
		r.release()
		r.metrics.rebuild.Observe((boot - r.began).Seconds())
		level := zap.DebugLevel
		if r.logged > r.began { // Its progress was logged, so its end is too.
			level = zap.InfoLevel
		}
		r.log.Log(level, "buckets rebuilt", zap.Duration("took", boot-r.began), zap.Int64("records", r.records),
			zap.Int64("skippable", r.skippable), zap.Int("pending", offsets.Pending()))
	} else if boot-r.logged >= progressEvery {
		r.logged = boot
		share, left := r.progress(position, boot)
		r.log.Info("rebuilding the buckets", zap.Int64("records", r.records), zap.Int64("position", position), zap.Int64("until", r.target),
			zap.Float64("share", share), zap.Duration("left", left.Round(time.Second)))
	}
	return r.done
}
