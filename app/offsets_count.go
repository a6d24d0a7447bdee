package app

import (
	"context"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/pending"
	"delay-scheduler/internal/safejson"
	"delay-scheduler/internal/setup"
	"delay-scheduler/kafka"
)

// countAll reads every partition until all are read or the time is up. A partition that
// cannot be read has that for its problem.
func countAll(ctx context.Context, c *config.Config, topics []kafka.TopicInfo, committed map[string]map[int32]kafka.Committed, all []PartitionOffsets, o OffsetsOptions) error {
	sources, err := setup.NewSources(c)
	if err != nil {
		return err
	}
	fetcher, err := setup.Fetcher(c)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	byName := map[string]kafka.TopicInfo{}
	for _, t := range topics {
		byName[t.Name] = t
	}
	counts, byPartition, now := make([]pending.Count, len(all)), map[*pending.Partition]*pending.Count{}, time.Now()
	for i := range all {
		p := &all[i]
		counts[i].Lanes = map[uint64]string{}
		for _, l := range p.Lanes {
			counts[i].Lanes[l.id] = ""
		}
		bounds := kafka.Bounds{Start: p.LogStart, End: p.LogEnd, Stable: p.stable}
		byPartition[pending.NewPartition(sources.Of(p.Topic), byName[p.Topic], p.Partition, bounds, committed[p.Topic][p.Partition], now)] = &counts[i]
	}
	pending.CountAll(ctx, fetcher, byPartition, o.Read, func(read, _ int64) {
		if o.Progress != nil {
			o.Progress(read)
		}
	})
	for i := range all {
		all[i].setCount(&counts[i])
	}
	return nil
}

func (p *PartitionOffsets) setCount(c *pending.Count) {
	if c.Err != nil {
		p.Problem = "the partition cannot be read: " + c.Err.Error()
		return
	}
	for i := range p.Lanes {
		p.Lanes[i].Target = c.Lanes[p.Lanes[i].id]
	}
	p.Counted = &Counted{Read: c.Read, Pending: c.Pending, Done: c.Read - c.Pending, All: c.All, since: c.Since}
	if c.HasDue {
		p.Counted.NextDue, p.Counted.LastDue = new(safejson.Time(c.NextDue)), new(safejson.Time(c.LastDue))
	}
}
