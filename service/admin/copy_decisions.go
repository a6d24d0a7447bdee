package admin

import (
	"context"
	"errors"
	"slices"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/setup"
)

// planDecisions returns the commits that copy the old group's decisions on held records, and the names of their authors.
func (k *copier) planDecisions(ctx context.Context) (decisions, authors []partitionCommit, err error) {
	topics := topicsIn(k.plan.Partitions)
	if len(topics) == 0 {
		return nil, nil, nil
	}
	from, err := readDecisions(ctx, k.admin, k.from, topics)
	if errors.Is(err, connection.ErrForbidden) { // Without its decision a hold only stays.
		k.plan.warnf("decisions on held records are not copied: grant Describe on the group %s", setup.DecisionGroup(k.from))
		return nil, nil, nil
	}
	if err != nil || len(from) == 0 {
		return nil, nil, err
	}
	to, err := readDecisions(ctx, k.admin, k.to, topics)
	if err != nil {
		return nil, nil, err
	}
	for i := range k.plan.Partitions {
		p := &k.plan.Partitions[i]
		p.Decision = ""
		d := decisionOn(p, from)
		if !replacesDecision(p, d, decisionOn(p, to)) {
			continue
		}
		p.Decision = d.Choice
		commit := connection.Committed{Offset: d.Below, Metadata: d.stored.String()}
		decisions = append(decisions, partitionCommit{p.Topic, p.Partition, commit})
		if d.By != nil {
			commit.Metadata = authorMetadata(*d.By, commit.Metadata, k.to.Commit.MetadataLimit)
			authors = append(authors, partitionCommit{p.Topic, p.Partition, commit})
		}
	}
	return decisions, authors, nil
}

func decisionOn(p *CopiedPartition, all []Decision) *Decision {
	i := slices.IndexFunc(all, func(d Decision) bool { return d.Topic == p.Topic && d.Partition == p.Partition })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// replacesDecision reports whether the old group's decision takes the place of the configured group's. Either may be nil.
func replacesDecision(p *CopiedPartition, from, to *Decision) bool {
	switch {
	case from == nil, p.Action != ActionCopy && p.Action != ActionSame:
		return false
	case to == nil:
		return true
	case from.stored == to.stored:
		return false
	case from.stored.About(p.hold) != to.stored.About(p.hold):
		return from.stored.About(p.hold)
	}
	return to.By != nil && from.at().After(to.at())
}

func (k *copier) writeDecisions(ctx context.Context) error {
	decisions, authors, err := k.planDecisions(ctx)
	if err != nil {
		return err
	}
	// The names go first, because a repeated copy skips a decision that is there.
	if err := k.commit(ctx, setup.DecisionAuthorGroup(k.to), authors); errors.Is(err, connection.ErrForbidden) {
		k.plan.warnf("who made the decisions is not copied: grant Read on the group %s", setup.DecisionAuthorGroup(k.to))
	} else if err != nil {
		return err
	}
	return k.commit(ctx, setup.DecisionGroup(k.to), decisions)
}
