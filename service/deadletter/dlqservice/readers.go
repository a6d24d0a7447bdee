package dlqservice

import (
	"context"

	"delay-scheduler/service/deadletter"
)

var _ deadletter.ReaderCheck = controls{}

// Unread implements deadletter.ReaderCheck.
func (c controls) Unread(ctx context.Context, targets []string) []string {
	return c.service.Unread(ctx, targets)
}
