package ownership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// A handover takes a topic at once from a group that has stopped cleanly, and continues from its commits instead of holding records.

// safeguards are the settings that a waiting group must share, because the other group may only be restarting.
var safeguards = []string{"delivery", "targets.limits", "targets.state_topic", "progress.topic"}

// predecessors reads the topics of other scheduler groups.
type predecessors interface {
	// stoppedCleanly reports whether a group without members has just stopped cleanly. It is false as well if the group may have
	// paused a target, or the ACLs hide its topics.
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

// compareRules sets left.mayHandOver, unless the other group has no member that shows its settings.
func (s *search) compareRules(ctx context.Context, left *leftTopic) error {
	id := s.mainGroup(left.Group)
	group, err := s.describe(ctx, id)
	hidden := slices.ContainsFunc(group.Members, func(m kafkaadmin.GroupMember) bool { return m.Subscription == nil })
	if err != nil || hidden || len(group.Members) == 0 {
		return err
	}
	ours := setup.AnnouncedRules(setup.Announcement(withGroup(s.config, id)))
	left.mayHandOver = !slices.ContainsFunc(group.Members, func(m kafkaadmin.GroupMember) bool {
		theirs := setup.AnnouncedRules(m.Subscription.Announced)
		differs := slices.ContainsFunc(safeguards, func(setting string) bool { return theirs[setting] != ours[setting] })
		return differs || m.Subscription.Announced[claimsKey] == "" // Release 1.1.0 would send again when it returns.
	})
	return nil
}

// handsOver reports whether the scheduler group to which a topic is left has just handed it over.
func (s *search) handsOver(ctx context.Context, topic string, theirs stance, left *leftTopic) (bool, error) {
	if !s.named(topic) {
		return false, nil
	}
	if err := s.compareRules(ctx, left); err != nil {
		return false, err
	}
	id := s.mainGroup(left.Group)
	stopped := theirs == absent && len(s.answers.groups[id].Members) == 0
	if !stopped || !left.mayHandOver {
		return false, nil
	}
	clean, err := s.predecessors.stoppedCleanly(ctx, id)
	left.mayHandOver = clean // A stop writes its checkpoints before it leaves the group, so the answer is final.
	return clean, err
}

// findHandovers gives the wanted partitions of a named topic the commits of a group that has just stopped cleanly.
func (s *search) findHandovers(ctx context.Context, topic string) error {
	ofSchedules := s.group != s.config.Group.ID // The runner continues from another group's commit by itself.
	if ofSchedules || s.member == nil || !s.named(topic) {
		return nil
	}
	id := s.states[topic].ID
	for _, p := range s.wanted {
		if p.Topic != topic {
			continue
		}
		c, err := s.predecessor(ctx, p)
		if err != nil {
			return err
		}
		if c == nil {
			continue
		}
		metadata, err := s.predecessors.adopt(ctx, p, id, *c)
		if err != nil {
			return fmt.Errorf("continue %s/%d from group %q: %w", topic, p.ID, c.Group, err)
		}
		if checkpoint, ok := evidence.CheckpointOf(topic, p.ID, id, c.Offset, metadata); ok {
			checkpoint.Epoch = c.Epoch
			checkpoint.Drained = true
			s.handovers[partitionID{topic, p.ID}] = &checkpoint
		}
	}
	return nil
}

// predecessor returns the commit from which a partition can continue, or nil.
func (s *search) predecessor(ctx context.Context, p evidence.Partition) (*evidence.OtherCommit, error) {
	facts := evidence.Facts{TopicID: s.states[p.Topic].ID, Committed: -1}
	facts.Others = commitsIn(s.others, p)
	if len(facts.Others) == 0 {
		return nil, nil //nolint:nilnil // There is none.
	}
	own, err := s.ownCommits(ctx, p.Topic)
	if c, ok := own[p.ID]; ok {
		facts.Committed = c.Offset
		facts.Metadata = c.Metadata
	}
	c := facts.Predecessor()
	if c == nil || err != nil {
		return nil, err
	}
	clean, known := s.answers.stoppedCleanly[c.Group]
	if !known {
		clean, err = s.predecessors.stoppedCleanly(ctx, c.Group)
		s.answers.stoppedCleanly[c.Group] = clean
	}
	if !clean {
		return nil, err
	}
	return c, nil
}

// stoppedGroups implements predecessors.
type stoppedGroups struct {
	config *config.Config
	admin  *kafkaadmin.Admin
}

func (g stoppedGroups) stoppedCleanly(ctx context.Context, group string) (bool, error) {
	other := withGroup(g.config, group)
	states, err := g.admin.DescribeTopics(ctx, names(setup.SourceTopics(other))...)
	if err != nil {
		return false, err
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
	stateTopics := map[string]bool{}
	for _, t := range traces {
		if t.Checkpoint == nil {
			continue
		}
		if !t.Checkpoint.Drained {
			return false, nil
		}
		clean = clean || t.CheckpointAge < takeAfter // Later, a third group may have come and gone.
		stateTopics[t.Checkpoint.StateTopic] = true
	}
	if !clean {
		return false, nil
	}
	return g.missesNoPause(ctx, stateTopics)
}

// missesNoPause reports whether each of another group's state topics is ours as well, or does not exist. "" is an unknown one.
func (g stoppedGroups) missesNoPause(ctx context.Context, stateTopics map[string]bool) (bool, error) {
	if stateTopics[""] {
		return false, nil
	}
	delete(stateTopics, g.config.StateTopic())
	for name := range stateTopics {
		states, err := g.admin.DescribeTopics(ctx, name)
		if err != nil || !errors.Is(states[name].Err, connection.ErrUnknownTopic) {
			return false, err
		}
	}
	return true, nil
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
