package manage

import (
	"context"

	"go.uber.org/zap"

	"delay-scheduler/config"
)

// Invalid in Query.States selects the schedules that have no runs because they are invalid or over a limit, and those with a
// refused change.
const Invalid = "invalid"

// ListOnce connects, returns the schedules that match q, and disconnects.
func ListOnce(ctx context.Context, c *config.Config, q Query) (*Listing, error) {
	s, err := New(c, nil, zap.NewNop())
	if err != nil {
		return nil, err
	}
	defer s.Close()
	return s.List(ctx, q)
}

// Complaint says what is wrong with an invalid or suspect schedule, for the health checks.
func (s Schedule) Complaint() string {
	if s.Problem != "" {
		return "the schedule " + s.Name + " has no runs: " + s.Problem
	}
	if s.RefusedChange != nil {
		return "the schedule " + s.Name + " keeps its last valid version, because " + s.RefusedChange.String()
	}
	return "the schedule " + s.Name + " runs " + s.Words + ", but its " + s.Warning
}
