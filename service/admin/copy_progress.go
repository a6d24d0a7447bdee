package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/topicadmin"
)

// planProgressTopic lists the configured progress topic for creation, if it is needed and missing.
func (k *copier) planProgressTopic(ctx context.Context) error {
	if !slices.ContainsFunc(k.plan.Partitions, func(p CopiedPartition) bool { return p.relink }) {
		return nil
	}
	name := k.to.ProgressTopic()
	states, err := k.admin.DescribeTopics(ctx, name)
	switch state := states[name]; {
	case err != nil:
		return err
	case errors.Is(state.Err, connection.ErrForbidden):
		return fmt.Errorf("describe topic %s: %w: grant Read, Write and Create on it", name, state.Err)
	case !errors.Is(state.Err, connection.ErrUnknownTopic):
		return nil
	case !k.to.Group.CreateTopics:
		return fmt.Errorf("topic %s does not exist, and group.create_topics is false: create it (scheduler topics create)", name)
	}
	k.plan.Create = append(k.plan.Create, name)
	return nil
}

func (k *copier) createProgressTopic(ctx context.Context) error {
	name := k.to.ProgressTopic()
	if !slices.Contains(k.plan.Create, name) {
		return nil
	}
	planned, err := progress.Plan(ctx, k.to, k.admin)
	if err != nil {
		return err
	}
	return k.createTopic(ctx, planned)
}

func (k *copier) createTopic(ctx context.Context, t preflight.PlannedTopic) error {
	_, warnings, err := topicadmin.Create(ctx, k.admin, t)
	for _, warning := range warnings {
		k.plan.warnf("%s", warning)
	}
	if err != nil {
		return fmt.Errorf("%w: grant Create on it, or create it (scheduler topics create --pause)", err)
	}
	return nil
}

// writeProgress rewrites the progress records into the configured topic, and gives each partition the commit that links to them.
func (k *copier) writeProgress(ctx context.Context) error {
	limit := k.to.Commit.MetadataLimit
	if brokers, err := k.admin.MetadataLimit(ctx); err == nil { // Reading it needs an optional ACL.
		limit = min(limit, brokers)
	}
	for i := range k.plan.Partitions {
		p := &k.plan.Partitions[i]
		if !p.relink {
			continue
		}
		if err := k.relink(ctx, p, limit); errors.Is(err, offset.ErrNoRoom) {
			return fmt.Errorf("%s: %w: raise commit.metadata_limit, or choose a shorter progress.topic", p.Name(), err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
	}
	return nil
}

func (k *copier) relink(ctx context.Context, p *CopiedPartition, limit int) error {
	// The plan keeps no sets, so that memory is needed for only one partition at a time.
	old, err := loadCommit(ctx, p.from, p.topicID, k.fromLog)
	if err != nil {
		return err
	}
	encoded, err := old.Relink(ctx, k.toLog, p.Topic, p.Partition, limit, wall.Now().UnixMilli())
	if err != nil {
		return err
	}
	p.next.Metadata = encoded.Metadata
	copied, err := loadCommit(ctx, p.next, p.topicID, k.toLog)
	if err != nil {
		return fmt.Errorf("read the progress back: %w", err)
	}
	if copied.Compare(old) != offset.Same {
		return errors.New("the progress reads back differently than it was written")
	}
	return nil
}

func loadCommit(ctx context.Context, c connection.Committed, id offset.TopicID, log offset.ProgressReader) (*offset.Set, error) {
	set, err := offset.Decode(c.Metadata, id, c.Offset)
	if err != nil {
		return nil, err
	}
	return set.Load(ctx, log)
}
