package dlqservice

import (
	"context"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/targets"
)

// controls gives replays the pauses and rate limits of the scheduler's group.
type controls struct{ service *targets.Service }

// Read implements deadletter.Controls.
func (c controls) Read(ctx context.Context) (deadletter.TargetRules, error) {
	return c.service.Rules(ctx)
}

// Unread implements deadletter.Controls.
func (c controls) Unread(ctx context.Context, targets []string) []string {
	return c.service.Unread(ctx, targets)
}

// PausedTenants implements deadletter.Controls.
func (c controls) PausedTenants(ctx context.Context) (deadletter.TenantFilter, error) {
	return c.service.PausedTenants(ctx)
}

// Throttle implements deadletter.Controls.
func (c controls) Throttle() deadletter.Throttle { return throttle{c.service.Throttle()} }

type throttle struct{ *targets.Throttle }

// Current implements deadletter.Throttle.
func (t throttle) Current() deadletter.TargetRules { return t.Rules() }
