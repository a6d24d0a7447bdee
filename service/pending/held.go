package pending

import (
	"context"
	"slices"
	"sync"

	"delay-scheduler/delay"
)

// HeldCount says how many of a partition's held records would be sent and dropped by "scheduler offsets accept". Records are
// held when they may have been delivered before.
type HeldCount struct {
	Send, Drop int64

	paused    pausedCounts // see PauseWarnings
	limited   limitedCounts
	pausesErr error
}

// CountHeld counts, for each partition in dropBefore, the records that wait for "scheduler offsets accept". Those due before the
// partition's time in dropBefore (epoch ms) count as Drop, and the rest as Send. Both maps' keys have offset 0. A partition is
// left out of the result if its records in the progress topic cannot be read.
func (s *Service) CountHeld(ctx context.Context, dropBefore map[delay.Position]int64) (map[delay.Position]HeldCount, error) {
	return s.countHeld(ctx, dropBefore, s.readPauseHistory(ctx))
}

func (s *Service) countHeld(ctx context.Context, dropBefore map[delay.Position]int64, history pauseHistory) (map[delay.Position]HeldCount, error) {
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
		return runAll(ctx, log, snap.finders(&Filter{}), s.capacity, s.parallel, nil, func(ctx context.Context, fd *finder) error {
			n := HeldCount{paused: pausedCounts{}, limited: limitedCounts{}, pausesErr: history.err}
			at := fd.p.position(0)
			fd.wants = func(e entry, _ string) bool { return e.is(held) }
			err := fd.run(ctx, func(w *matchSet) error {
				for _, e := range w.entries {
					if e.due >= dropBefore[at] {
						n.Send++
						continue
					}
					n.Drop++
					history.count(&n, w.targets[e.target], e, dropBefore[at])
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
