package pendingservice

import (
	"context"

	"delay-scheduler/service/pending"
)

// MatchingSchedules returns the schedules whose runs a search by key or content would match. It is nil for any other search.
func (s *Service) MatchingSchedules(ctx context.Context, c Caller, f pending.Filter) (*pending.Schedules, error) {
	if err := c.MayFilter(&f); err != nil || !f.NamesSchedules() {
		return nil, err
	}
	use := func(ctx context.Context, service Pending) (*pending.Schedules, error) {
		search := service.SearchSchedules(ctx, f, pending.DefaultCommandLine)
		defer search.Stop()
		return search.Wait(), nil
	}
	return call[Pending, *pending.Schedules]{Caller: c, slots: s.scheduleReads, log: s.log, open: s.OpenPending, use: use}.run(ctx, s)
}
