package deadletter

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/wait"
)

const (
	// expireBatch is small, because a delete blocks other writers.
	expireInterval = time.Minute
	expireBatch    = 1000
	gaugeInterval  = 15 * time.Second
	gaugeTimeout   = 10 * time.Second
)

// expireLoop enforces Retention.
func (r *Reader) expireLoop(ctx context.Context) {
	for r.opts.Retention > 0 && wait.Sleep(ctx, expireInterval) {
		for more := true; more; {
			began := time.Now()
			n, err := r.store.Expire(ctx, began.Add(-r.opts.Retention), expireBatch)
			if err != nil && ctx.Err() == nil {
				r.log.Warn("old incidents could not be deleted", zap.Error(err))
			}
			// Leave at least half of the time to other writers.
			more = err == nil && n == expireBatch && wait.Sleep(ctx, time.Since(began))
		}
	}
}

// gaugeLoop counts open groups and replays. It also detects a store outage while the topics are idle.
func (r *Reader) gaugeLoop(ctx context.Context) {
	for r.opts.Desk != nil {
		limited, cancel := context.WithTimeout(ctx, gaugeTimeout)
		groups, err := r.opts.Desk.Groups(limited, Filter{}, []GroupState{GroupOpen})
		var replays []Replay
		if err == nil {
			replays, err = r.opts.Desk.Replays(limited, recentReplays)
		}
		cancel()
		if ctx.Err() != nil {
			return
		}
		if trackAvailability(&r.queryErr, err) == nil {
			r.metrics.open.Store(tallyOpen(groups))
			r.metrics.replayed.Store(tallyReplays(replays, time.Now()))
		}
		if !wait.Sleep(ctx, gaugeInterval) {
			return
		}
	}
}
