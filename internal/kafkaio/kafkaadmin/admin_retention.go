package kafkaadmin

import (
	"context"
	"time"
)

// OffsetsRetention returns the brokers' offsets.retention.minutes. Unanswered tells whether an error may pass.
func (a *Admin) OffsetsRetention(ctx context.Context) (time.Duration, error) {
	return a.handle.OffsetsRetention(ctx)
}
