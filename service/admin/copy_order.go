package admin

import (
	"context"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// order compares the old group's progress in a source partition with the configured group's. A partition that cannot be read is a
// conflict, so that the others are still copied.
func (k *copier) order(ctx context.Context, p *CopiedPartition, from, to *offset.Set) offset.Order {
	order := from.Compare(to)
	if order != offset.Diverged || from.IsExact() || to.IsExact() {
		return order
	}
	order, err := k.orderByRecords(ctx, p)
	if err != nil {
		k.plan.warnf("cannot read %s to find out which group is further: %v; repeat the command", p.Name(), err)
		return offset.Diverged
	}
	return order
}

func (k *copier) orderByRecords(ctx context.Context, p *CopiedPartition) (offset.Order, error) {
	bounds, err := k.admin.Bounds(ctx, p.Topic)
	if err != nil {
		return offset.Diverged, err
	}
	fetcher, err := setup.Fetcher(k.to)
	if err != nil {
		return offset.Diverged, err
	}
	defer fetcher.Close()
	topic := kafkaadmin.TopicInfo{Name: p.Topic, ID: p.topicID}
	partition := func(commit connection.Committed) *pending.Partition {
		return pending.NewPartition(k.sources.Of(p.Topic), topic, p.Partition, bounds[p.Partition], commit, wall.Now())
	}
	return pending.CompareByRecords(ctx, fetcher, partition(p.from), partition(p.to))
}
