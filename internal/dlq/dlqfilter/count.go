package dlqfilter

import (
	"context"

	"delay-scheduler/deadletter"
)

// Counter is the part of a deadletter.Querier that counts.
type Counter interface {
	Count(ctx context.Context, f deadletter.Filter) (int64, error)
	Stats(ctx context.Context, f deadletter.Filter) (deadletter.Stats, error)
}

// Count returns the number of matching dead letters, and of those that a filter by content could not search.
func Count(ctx context.Context, from Counter, f deadletter.Filter) (n, unreadable int64, err error) {
	if !f.HasContent() {
		n, err = from.Count(ctx, f)
		return n, 0, err
	}
	stats, err := from.Stats(ctx, f)
	return stats.Total, stats.Unreadable, err
}
