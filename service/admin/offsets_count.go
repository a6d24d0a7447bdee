package admin

import (
	"context"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// countAll reads the partitions to count their pending records, and stores the result for partitions[i] in all[i]. It
// skips a partition whose commit does not tell which records are complete.
func countAll(ctx context.Context, c *config.Config, partitions []*pending.Partition, all []PartitionOffsets, o OffsetsOptions) error {
	fetcher, err := setup.Fetcher(c)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	counts := map[*pending.Partition]*pending.Count{}
	for i, p := range partitions {
		if p.Unreadable() != nil {
			continue
		}
		counts[p] = &pending.Count{Lanes: map[uint64]string{}}
		for _, l := range all[i].Lanes {
			counts[p].Lanes[l.id] = ""
		}
	}
	pending.CountAll(ctx, fetcher, counts, o.Read, func(read, _ int64) {
		if o.Progress != nil {
			o.Progress(read)
		}
	})
	for i, p := range partitions {
		if count := counts[p]; count != nil {
			all[i].setCount(count)
		}
	}
	return nil
}

func (p *PartitionOffsets) setCount(c *pending.Count) {
	if c.Err != nil {
		p.Problem = "the partition cannot be read: " + c.Err.Error()
		p.unread = c.Err
		return
	}
	for i := range p.Lanes {
		p.Lanes[i].Target = c.Lanes[p.Lanes[i].id]
	}
	p.Counted = &Counted{Read: c.Read, Pending: c.Pending, Done: c.Read - c.Pending, All: c.All, since: c.Since}
	if c.HasDue {
		p.Counted.NextDue = new(safejson.Time(c.NextDue))
		p.Counted.LastDue = new(safejson.Time(c.LastDue))
	}
}
