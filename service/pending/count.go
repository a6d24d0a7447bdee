package pending

import (
	"context"

	"delay-scheduler/internal/offset"
)

// Count summarises the pending records of one partition, from its committed offset up to a limit. Times are in epoch ms.
type Count struct {
	Read    int64 // how many offsets were read, starting at the committed one
	Pending int64 // the pending and held records in the range read, including any that a record beyond that range cancels
	All     bool  // the partition was read to its end
	// HasDue says that NextDue and LastDue are set. It is false if no valid record is pending; invalid records have no due time.
	HasDue           bool
	NextDue, LastDue int64
	Since            int64 // when the oldest pending record was written or first failed, without snoozes; 0: none

	// Lanes maps the hash of a target topic (offset.LaneOf) to the topic's name. The caller adds the
	// hashes that it wants resolved, and CountAll fills in the names that it finds.
	Lanes map[uint64]string
	Err   error // why the partition cannot be read
}

// CountAll reads up to limit offsets of each partition and fills in its Count. If ctx ends, the counts cover
// what was read until then. Partition.Unreadable must be nil for every partition.
func CountAll(ctx context.Context, log Log, counts map[*Partition]*Count, limit int64, onRead OnRead) {
	var finders []*finder
	for p, c := range counts {
		s := &finder{p: p, filter: &Filter{}, from: p.from, partial: true}
		if limit < p.end-p.from {
			p.end = p.from + limit
		}
		if len(c.Lanes) > 0 {
			s.wants = c.nameLane
		}
		finders = append(finders, s)
	}
	// Errors are reported in Count.Err.
	_ = runAll(ctx, log, finders, DefaultCapacity, defaultParallel, onRead, func(ctx context.Context, s *finder) error {
		c := counts[s.p]
		reached := s.from
		err := s.run(ctx, func(w *matchSet) error {
			reached = w.upTo
			c.add(w)
			return nil
		})
		if s.p.foreign {
			reached = max(reached, s.p.bounds.Stable)
		}
		c.Read = reached - s.from
		c.All = reached >= s.p.bounds.Stable
		if ctx.Err() == nil {
			c.Err = err
		}
		return nil
	})
}

func (c *Count) nameLane(_ entry, target string) bool {
	lane := offset.LaneOf(target)
	if _, wanted := c.Lanes[lane]; wanted {
		c.Lanes[lane] = target
	}
	return true
}

func (c *Count) add(w *matchSet) {
	for _, e := range w.entries {
		c.Pending++
		if !e.is(snoozed) && (c.Since == 0 || e.since < c.Since) {
			c.Since = e.since
		}
		switch {
		case e.is(refused):
		case c.HasDue:
			c.NextDue = min(c.NextDue, e.due)
			c.LastDue = max(c.LastDue, e.due)
		default:
			c.HasDue = true
			c.NextDue = e.due
			c.LastDue = e.due
		}
	}
}
