package pending

import (
	"context"
	"slices"
	"sync"

	"delay-scheduler/delay"
)

// HeldCount says how many of a partition's held records a decision would send and drop.
type HeldCount struct{ Send, Drop int64 }

// CountHeld counts the held records of partitions, which are given as positions with offset 0. dropBefore has the due time, in epoch
// ms, before which each partition's records are dropped. The result lacks a partition whose progress records cannot be read.
func (s *Service) CountHeld(ctx context.Context, dropBefore map[delay.Position]int64) (map[delay.Position]HeldCount, error) {
	snap, err := s.snapshot(ctx, &Filter{})
	if err != nil {
		return nil, err
	}
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool {
		_, wanted := dropBefore[p.position(0)]
		return !wanted
	})
	s.loader.Load(ctx, snap.partitions)
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool { return p.unreadable != nil })
	var mu sync.Mutex // guards counts
	counts := map[delay.Position]HeldCount{}
	return counts, s.withLog(func(log Log) error {
		return runAll(ctx, log, snap.scans(&Filter{}), s.capacity, s.parallel, nil, func(ctx context.Context, sc *scan) error {
			var n HeldCount
			at := sc.p.position(0)
			sc.wants = func(e entry, _ string) bool { return e.is(held) }
			err := sc.run(ctx, func(w *matchSet) error {
				for _, e := range w.entries {
					n.Drop += one(e.due < dropBefore[at])
					n.Send += one(e.due >= dropBefore[at])
				}
				return nil
			})
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				counts[at] = n
			}
			return err
		})
	})
}
