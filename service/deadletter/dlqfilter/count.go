package dlqfilter

import (
	"context"

	"delay-scheduler/service/deadletter"
)

// Counter is the part of a deadletter.Querier that counts.
type Counter interface {
	Count(ctx context.Context, f deadletter.Filter) (int64, error)
	Stats(ctx context.Context, f deadletter.Filter) (deadletter.Stats, error)
}

// Counted is the number of matching dead letters. The other fields are those of a deadletter.Stats.
type Counted struct {
	Count      int64
	Unreadable int64
	Miss       string
}

// Count counts the matching dead letters.
func Count(ctx context.Context, from Counter, f deadletter.Filter) (Counted, error) {
	if !f.Searches() {
		n, err := from.Count(ctx, f)
		return Counted{Count: n}, err
	}
	stats, err := from.Stats(ctx, f)
	return Counted{Count: stats.Total, Unreadable: stats.Unreadable, Miss: stats.Miss}, err
}
