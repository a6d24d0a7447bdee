package ownership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset/evidence"
)

// search extends a search for other groups' commits to whole topics, and applies the rule to what it finds.
type search struct {
	*finder

	wanted []evidence.Partition
	// leftTo has an entry for each topic to which the rule may apply. It is "" unless the topic is left alone.
	leftTo map[string]string
	others evidence.Search

	planned  bool
	states   map[string]kafkaadmin.TopicState
	searched []evidence.Partition
	members  map[string][]kafkaadmin.GroupMember // by group, in the current attempt
}

func (f *finder) begin(partitions []evidence.Partition) evidence.Search {
	s := &search{finder: f, wanted: partitions, leftTo: map[string]string{}, others: f.searchOthers(partitions)}
	for _, p := range partitions {
		s.leftTo[p.Topic] = f.left.groupOf(p.Topic)
	}
	for _, p := range partitions {
		if !f.mayLeave(p) {
			delete(s.leftTo, p.Topic)
		}
	}
	return s
}

// Continue implements evidence.Search. A group that was found counts even if others cannot be searched.
func (s *search) Continue(ctx context.Context) error {
	s.members = map[string][]kafkaadmin.GroupMember{}
	if !s.planned {
		if err := s.plan(ctx); err != nil {
			return err
		}
	}
	incomplete := s.others.Continue(ctx)
	return cmp.Or(incomplete, s.decide(ctx))
}

// AddTo implements evidence.Search.
func (s *search) AddTo(f *evidence.Facts, p evidence.Partition, incomplete error) {
	s.others.AddTo(f, p, incomplete)
	f.LeftTo = s.leftTo[p.Topic]
}

// plan chooses the partitions to search. A topic that is still left alone needs no search of all groups.
func (s *search) plan(ctx context.Context) (err error) {
	s.states, err = s.cluster.DescribeTopics(ctx, slices.Collect(maps.Keys(s.leftTo))...)
	if err != nil {
		return err
	}
	s.review(ctx)
	for _, p := range s.wanted {
		if int(p.ID) >= len(s.states[p.Topic].Partitions) {
			s.searched = append(s.searched, p)
		}
	}
	for topic, state := range s.states {
		for _, p := range state.Partitions {
			s.searched = append(s.searched, evidence.Partition{Topic: topic, ID: p.ID})
		}
	}
	s.searched = slices.DeleteFunc(s.searched, func(p evidence.Partition) bool { return s.leftTo[p.Topic] != "" })
	s.others = s.searchOthers(s.searched)
	s.planned = true
	return nil
}

// review looks again at the topics that were left alone before. A failed request changes nothing.
func (s *search) review(ctx context.Context) {
	known := maps.Clone(s.leftTo)
	maps.DeleteFunc(known, func(_, group string) bool { return group == "" })
	committed, _ := s.withOwnCommit(ctx, known)
	for _, topic := range committed {
		s.left.remove(topic)
	}
	failed := map[string]bool{}
	for topic, group := range known {
		if !failed[group] {
			subscribes, err := s.subscribes(ctx, group, topic)
			failed[group] = err != nil
			if err == nil {
				deleted := errors.Is(s.states[topic].Err, connection.ErrUnknownTopic) // Members keep such a topic until they rebalance.
				s.left.observe(topic, s.states[topic].ID, subscribes && !deleted, time.Now())
			}
		}
		s.leftTo[topic] = s.left.groupOf(topic)
	}
}

// decide applies the rule to the commits that were found so far.
func (s *search) decide(ctx context.Context) error {
	running, err := s.runningGroups(ctx)
	if err != nil {
		return err
	}
	for _, find := range []func(context.Context, map[string]string) ([]string, error){s.withOwnCommit, s.withCheckpoint} {
		ours, err := find(ctx, running)
		if err != nil {
			return err
		}
		for _, topic := range ours {
			delete(running, topic)
			delete(s.leftTo, topic)
		}
	}
	for topic, group := range running {
		s.leftTo[topic] = group
		s.left.add(topic, s.states[topic].ID, group)
	}
	return nil
}

// runningGroups returns, for each undecided topic that has one, another group with a real commit and a member for it.
func (s *search) runningGroups(ctx context.Context) (map[string]string, error) {
	running := map[string]string{}
	for _, p := range s.searched {
		if group, applies := s.leftTo[p.Topic]; !applies || group != "" {
			continue
		}
		var facts evidence.Facts
		s.others.AddTo(&facts, p, nil)
		for _, commit := range facts.Others {
			if commit.Stopped || running[p.Topic] != "" {
				continue
			}
			subscribes, err := s.subscribes(ctx, commit.Group, p.Topic)
			if err != nil {
				return nil, err
			}
			if subscribes {
				running[p.Topic] = commit.Group
			}
		}
	}
	return running, nil
}

// subscribes reports whether a group is seen to have a member for a topic. A group that has handed the topic over keeps its
// commits and its members, and must not block the topic.
func (s *search) subscribes(ctx context.Context, group, topic string) (bool, error) {
	if _, known := s.members[group]; !known {
		state, err := s.cluster.DescribeGroup(ctx, group)
		refused := errors.Is(err, connection.ErrForbidden) || errors.Is(err, connection.ErrUnsupported)
		if err != nil && !refused {
			return false, err
		}
		s.members[group] = state.Members
	}
	return slices.ContainsFunc(s.members[group], func(m kafkaadmin.GroupMember) bool {
		rebalancing := m.Subscription == nil
		return rebalancing || slices.Contains(m.Subscription.Topics, topic)
	}), nil
}

// withOwnCommit returns those keys of topics for which our group has a real commit.
func (s *search) withOwnCommit(ctx context.Context, topics map[string]string) (found []string, _ error) {
	names := slices.DeleteFunc(slices.Collect(maps.Keys(topics)), func(topic string) bool { return s.states[topic].Err != nil })
	if len(names) == 0 {
		return nil, nil
	}
	commits, err := s.cluster.LastCommitted(ctx, s.group, names...)
	for topic, partitions := range commits {
		for _, c := range partitions {
			if !evidence.Classify(s.states[topic].ID, c.Offset, c.Metadata).Missing() {
				found = append(found, topic)
				break
			}
		}
	}
	return found, err
}

// withCheckpoint returns those keys of topics for which our group has a checkpoint.
func (s *search) withCheckpoint(ctx context.Context, topics map[string]string) (found []string, _ error) {
	if len(topics) == 0 || s.searchCheckpoints == nil {
		return nil, nil
	}
	partitions := slices.DeleteFunc(slices.Clone(s.searched), func(p evidence.Partition) bool { return topics[p.Topic] == "" })
	checkpoints := s.searchCheckpoints(partitions)
	if err := checkpoints.Continue(ctx); err != nil {
		return nil, err
	}
	for _, p := range partitions {
		facts := evidence.Facts{TopicID: s.states[p.Topic].ID, Committed: -1}
		checkpoints.AddTo(&facts, p, nil)
		if facts.WasRead() {
			found = append(found, p.Topic)
		}
	}
	return found, nil
}
