package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
)

// restoreExpired gives the partitions whose commits have expired those of their checkpoints, as a scheduler would. It then reads
// their oldest pending records again.
func (g *gatherer) restoreExpired(ctx context.Context) error {
	err := g.loadExpired(ctx)
	oldest := map[string]map[int32]int64{}
	for at, f := range g.starts {
		if f.Commit() != evidence.Restored {
			continue
		}
		from := g.useRestored(at, f)
		if from >= f.LogEnd {
			continue
		}
		if oldest[at.Topic] == nil {
			oldest[at.Topic] = map[int32]int64{}
		}
		oldest[at.Topic][at.Partition] = from
	}
	why := g.readOldest(ctx, oldest)
	for topic := range oldest {
		slices.SortFunc(g.sourceNamed(topic).Pending, func(a, b preflight.Pending) int { return cmp.Compare(a.Partition, b.Partition) })
		err = cmp.Or(err, why[topic])
	}
	return err
}

// loadExpired restores the expired commits whose progress records can be read.
func (g *gatherer) loadExpired(ctx context.Context) error {
	reader, err := setup.ProgressReader(g.config)
	if err != nil {
		return err
	}
	defer reader.Close()
	var running errgroup.Group
	running.SetLimit(parallelScans)
	for _, f := range g.starts {
		set := f.ExpiredCommit()
		if set == nil {
			continue
		}
		running.Go(func() error {
			_, err := set.Load(ctx, reader)
			if errors.Is(err, offset.ErrProgressGone) {
				return nil
			}
			if err == nil {
				f.RestoreCommit()
			}
			return err
		})
	}
	return running.Wait()
}

// useRestored forgets the record at the log's start, and returns the offset from which records may be pending.
func (g *gatherer) useRestored(at progress.Source, f *evidence.Facts) (from int64) {
	s := g.sourceNamed(at.Topic)
	s.Pending = slices.DeleteFunc(s.Pending, func(p preflight.Pending) bool { return p.Partition == at.Partition })
	f.FirstWritten = time.Time{}
	commit := connection.Committed{Offset: f.Committed, Metadata: f.Metadata}
	g.keepCommit(at.Topic, at.Partition, commit, g.bounds[at.Topic][at.Partition])
	return max(inspectCommit(s, at.Partition, f.TopicID, commit), f.LogStart)
}

func restoredStart(partition int32, f *evidence.Facts) preflight.Start {
	d := evidence.Decide(*f)
	return preflight.Start{
		Partition: partition, Restored: true, Holds: d.Action == evidence.Hold, Why: d.Why, Lost: max(f.LogStart-f.Committed, 0),
	}
}
