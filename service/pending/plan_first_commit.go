package pending

import (
	"context"
	"slices"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
)

// needsFirstCommit reports whether a change of these matches could not be confirmed for lack of a commit. A record that falls due
// is known to be unsent only if one scheduler has made the commits before and after the cancel.
func (s *Service) needsFirstCommit(c *Change, w *matchSet) bool {
	if c.Action != Cancel || !w.p.kind.Missing() {
		return false
	}
	answeredBy := wall.Now().Add(c.Timeout)
	return slices.ContainsFunc(w.entries, func(e entry) bool { return !e.is(notPending|held) && !s.notDue(e, answeredBy) })
}

// awaitFirstCommits waits until each partition has a commit or the change's timeout has passed.
func (s *Service) awaitFirstCommits(ctx context.Context, c *Change, partitions []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	for _, p := range partitions {
		s.pollCommit(ctx, p, func(set *offset.Set) bool { return set != nil })
	}
}
