package ownership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
)

// A handover takes a topic at once from a group that has stopped cleanly, and continues from its commits. That group may only be
// restarting, so nothing must depend on which of the two sends: they need the same settings, and it must have no pauses.

// handoverLasts is how long after a handover a newly assigned partition is offered the other group's commit.
const handoverLasts = time.Minute

// predecessors reads the topics of other scheduler groups.
type predecessors interface {
	// stoppedCleanly is false as well if the group may have paused a target, or the ACLs hide its topics.
	stoppedCleanly(ctx context.Context, group string) (bool, error)
	// adopt returns a group's commit metadata as our group can use it, or "".
	adopt(ctx context.Context, p evidence.Partition, id offset.TopicID, c evidence.OtherCommit) (string, error)
}

// mainGroup returns the group.id to which another group of the searched kind belongs.
func (s *search) mainGroup(group string) string {
	return strings.TrimSuffix(group, strings.TrimPrefix(s.group, s.config.Group.ID))
}

func withGroup(c *config.Config, id string) *config.Config {
	other := *c
	other.Group.ID = id
	return &other
}

// compareRules sets left.sameRules, unless the other group has no member that shows its settings.
func (s *search) compareRules(ctx context.Context, left *leftTopic) error {
	id := s.mainGroup(left.Group)
	group, err := s.describe(ctx, id)
	hidden := slices.ContainsFunc(group.Members, func(m kafkaadmin.GroupMember) bool { return m.Subscription == nil })
	if err != nil || hidden || len(group.Members) == 0 {
		return err
	}
	ours := setup.AnnouncedRules(setup.Announcement(withGroup(s.config, id)))
	left.sameRules = true
	for _, m := range group.Members {
		waitsInTurn := m.Subscription.Announced[claimsKey] != "" // An older release would send again when it returns.
		left.sameRules = left.sameRules && waitsInTurn
		for setting, hash := range setup.AnnouncedRules(m.Subscription.Announced) {
			if own, known := ours[setting]; known && own != hash {
				left.sameRules = false
			}
		}
	}
	return nil
}

// handsOver reports whether the scheduler group to which a topic is left has just handed it over.
func (s *search) handsOver(ctx context.Context, topic string, theirs stance, state *topicState) (bool, error) {
	left := &state.left
	if !s.named(topic) {
		return false, nil
	}
	if err := s.compareRules(ctx, left); err != nil {
		return false, err
	}
	id := s.mainGroup(left.Group)
	stopped := theirs == absent && len(s.answers.groups[id].Members) == 0
	if !stopped || !left.sameRules {
		return false, nil
	}
	clean, err := s.predecessors.stoppedCleanly(ctx, id)
	left.sameRules = clean // A stop writes its checkpoints before it leaves the group, so the answer is final.
	if clean {
		state.predecessor = left.Group
		state.handedOverAt = time.Now()
	}
	return clean, err
}

// findHandovers gives the wanted partitions of a topic the commits of the group that has handed it over.
func (s *search) findHandovers(ctx context.Context, topic string, state topicState) error {
	ofSchedules := s.group != s.config.Group.ID // The runner continues from another group's commit by itself.
	if ofSchedules || time.Since(state.handedOverAt) > handoverLasts {
		return nil
	}
	id := s.states[topic].ID
	for _, p := range s.wanted {
		if p.Topic != topic {
			continue
		}
		for _, c := range commitsIn(s.others, p) {
			if c.Group != state.predecessor || !c.Stopped {
				continue
			}
			metadata, err := s.predecessors.adopt(ctx, p, id, c)
			if err != nil {
				return fmt.Errorf("continue %s/%d from group %q: %w", topic, p.ID, c.Group, err)
			}
			if checkpoint, ok := evidence.CheckpointOf(topic, p.ID, id, c.Offset, metadata); ok {
				checkpoint.Epoch = c.Epoch
				checkpoint.Drained = true
				s.handovers[partitionID{topic, p.ID}] = &checkpoint
			}
		}
	}
	return nil
}

// stoppedGroups implements predecessors.
type stoppedGroups struct {
	config *config.Config
	admin  *kafkaadmin.Admin
}

func (g stoppedGroups) stoppedCleanly(ctx context.Context, group string) (bool, error) {
	other := withGroup(g.config, group)
	states, err := g.admin.DescribeTopics(ctx, append(names(setup.SourceTopics(other)), other.StateTopic())...)
	if err != nil {
		return false, err
	}
	sharesPauses := other.StateTopic() == g.config.StateTopic()
	if !sharesPauses && !errors.Is(states[other.StateTopic()].Err, connection.ErrUnknownTopic) {
		return false, nil
	}
	traces := map[progress.Source]*evidence.Traces{}
	for topic, state := range states {
		for _, p := range state.Partitions {
			if other.Names(topic) {
				traces[progress.Source{Topic: topic, Partition: p.ID}] = new(evidence.Traces)
			}
		}
	}
	if err := progress.FindTraces(ctx, other, g.admin, traces); err != nil {
		return false, err
	}
	clean := false
	for _, t := range traces {
		if t.Checkpoint != nil && !t.Checkpoint.Drained {
			return false, nil
		}
		clean = clean || t.Checkpoint != nil
	}
	return clean, nil
}

func (g stoppedGroups) adopt(ctx context.Context, p evidence.Partition, id offset.TopicID, c evidence.OtherCommit) (string, error) {
	set, undecodable := offset.Decode(c.Metadata, id, c.Offset)
	if undecodable != nil || !set.NeedsLoad() {
		return c.Metadata, nil //nolint:nilerr // The caller rejects such metadata.
	}
	metadata, err := g.relink(ctx, p, set, c.Group)
	lasting := errors.Is(err, offset.ErrProgressGone) || errors.Is(err, offset.ErrNoRoom)
	if lasting || progresslog.Refused(err) {
		return "", nil
	}
	return metadata, err
}

// relink copies the progress records of a group's commit to our progress topic, and returns the metadata that links to them.
func (g stoppedGroups) relink(ctx context.Context, p evidence.Partition, set *offset.Set, group string) (string, error) {
	from, err := setup.ProgressReader(withGroup(g.config, group))
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := setup.ProgressLog(g.config, setup.Cluster(g.config, zap.NewNop()), nil)
	if err != nil {
		return "", err
	}
	defer to.Close()
	if set, err = set.Load(ctx, from); err != nil {
		return "", err
	}
	encoded, err := set.Relink(ctx, to, p.Topic, p.ID, g.config.Commit.MetadataLimit, wall.Now().UnixMilli())
	return encoded.Metadata, err
}
