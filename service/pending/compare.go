package pending

import (
	"context"
	"reflect"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// CompareByRecords orders two groups' commits of one partition by reading its records, which is needed if Set.Compare finds no
// order in commits without exact progress. It returns offset.Diverged if the records cannot decide either.
func CompareByRecords(ctx context.Context, log Log, ours, theirs *Partition) (offset.Order, error) {
	if !ours.recordsShowProgress() || !theirs.recordsShowProgress() || !reflect.DeepEqual(ours.hold, theirs.hold) {
		return offset.Diverged, nil
	}
	order := offset.Same
	ahead, err := ours.hasMore(ctx, log, theirs)
	if err != nil {
		return offset.Diverged, err
	}
	if ahead {
		order |= offset.Ahead
	}
	behind, err := theirs.hasMore(ctx, log, ours)
	if err != nil {
		return offset.Diverged, err
	}
	if behind {
		order |= offset.Behind
	}
	return order, nil
}

// recordsShowProgress reports whether the commit describes its records by due time, and the log still has them all.
func (p *Partition) recordsShowProgress() bool {
	info, err := offset.Inspect(p.commit.Metadata)
	if p.set == nil || err != nil {
		return false
	}
	inLog := p.bounds.Start <= info.Offset && info.Reached <= p.end
	return inLog && evidence.DescribesByDueTime(info)
}

// hasMore reports whether p's commit has read further than the other, or may have completed a record that is pending there.
func (p *Partition) hasMore(ctx context.Context, log Log, other *Partition) (bool, error) {
	if p.set.Offset > other.set.Offset || p.set.Reached() > other.set.Reached() {
		return true, nil
	}
	u := &evidence.Unordered{Own: other.set, Others: []evidence.GroupCommit{{Group: "other", Set: p.set}}}
	group, err := other.findContinued(ctx, log, u)
	return group != "", err
}
