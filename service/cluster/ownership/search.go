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

// search extends a search for other groups' commits to whole topics, and applies the rules to what it finds.
type search struct {
	*finder

	wanted []evidence.Partition
	others evidence.Search

	planned  bool
	states   map[string]kafkaadmin.TopicState
	searched map[string][]evidence.Partition // by topic; it lacks those that are still left alone
	readers  evidence.Search                 // nil unless a retry topic needs it
	answers  answers

	left      map[string]evidence.Left
	finished  map[partitionID]*evidence.OtherCommit
	handovers map[partitionID]*evidence.Checkpoint
}

type partitionID struct {
	topic  string
	number int32
}

// answers has what the brokers have said in the current attempt.
type answers struct {
	groups         map[string]kafkaadmin.GroupState
	own            map[string]map[int32]connection.Committed // our real commits, by topic
	isNew          map[string]bool
	stoppedCleanly map[string]bool // by group
	subscribers    []string
}

func newAnswers() answers {
	return answers{groups: map[string]kafkaadmin.GroupState{}, isNew: map[string]bool{}, stoppedCleanly: map[string]bool{}}
}

func (f *finder) begin(partitions []evidence.Partition) evidence.Search {
	return f.newSearch(partitions)
}

func (f *finder) newSearch(partitions []evidence.Partition) *search {
	s := &search{
		finder: f, wanted: partitions, others: f.searchOthers(partitions), answers: newAnswers(), left: map[string]evidence.Left{},
		finished: map[partitionID]*evidence.OtherCommit{}, handovers: map[partitionID]*evidence.Checkpoint{},
	}
	for _, p := range partitions {
		s.left[p.Topic] = f.topics.get(p.Topic).left.Left
	}
	return s
}

// Continue implements evidence.Search. A group that was found counts even if others cannot be searched.
func (s *search) Continue(ctx context.Context) error {
	s.answers = newAnswers()
	if !s.planned {
		if err := s.plan(ctx); err != nil {
			return err
		}
	}
	withdrawn := map[string]bool{} // A claim counts only if it was published before the search for others.
	for topic := range s.searched {
		withdrawn[topic] = s.topics.withdrawn(topic)
	}
	incomplete := cmp.Or(s.others.Continue(ctx), s.findSubscribers(ctx))
	incomplete = cmp.Or(incomplete, s.findReaders(ctx))
	failure := incomplete
	for topic := range s.searched {
		failure = cmp.Or(failure, s.decide(ctx, topic, withdrawn[topic], incomplete == nil))
	}
	return failure
}

// AddTo implements evidence.Search.
func (s *search) AddTo(f *evidence.Facts, p evidence.Partition, incomplete error) {
	s.others.AddTo(f, p, incomplete)
	f.Left = s.left[p.Topic]
	f.Reader = s.finished[partitionID{p.Topic, p.ID}]
	f.Handover = s.handovers[partitionID{p.Topic, p.ID}]
}

// plan chooses the partitions to search. A topic that is still left alone needs no search of all groups.
func (s *search) plan(ctx context.Context) (err error) {
	s.states, err = s.cluster.DescribeTopics(ctx, slices.Collect(maps.Keys(s.left))...)
	if err != nil {
		return err
	}
	s.review(ctx)
	s.searched = map[string][]evidence.Partition{}
	for _, p := range s.wanted {
		if s.left[p.Topic].Group == "" {
			s.searched[p.Topic] = append(s.searched[p.Topic], p)
		}
	}
	var all []evidence.Partition
	for topic, partitions := range s.searched {
		if s.lacksCommit(topic) {
			s.searched[topic] = withSiblings(partitions, s.states[topic])
		}
		all = append(all, s.searched[topic]...)
	}
	s.others = s.searchOthers(all)
	s.planned = true
	return nil
}

// withSiblings adds the other partitions of the topic.
func withSiblings(partitions []evidence.Partition, topic kafkaadmin.TopicState) []evidence.Partition {
	all := slices.Clone(partitions)
	for _, sibling := range topic.Partitions {
		if !slices.ContainsFunc(partitions, func(p evidence.Partition) bool { return p.ID == sibling.ID }) {
			all = append(all, evidence.Partition{Topic: partitions[0].Topic, ID: sibling.ID})
		}
	}
	return all
}

// lacksCommit reports whether a wanted partition of the topic has no real commit.
func (s *search) lacksCommit(topic string) bool {
	return slices.ContainsFunc(s.wanted, func(p evidence.Partition) bool { return p.Topic == topic && p.Commit.Missing() })
}

// review looks again at the topics that were left alone before. A failed request changes nothing.
func (s *search) review(ctx context.Context) {
	failed := map[string]bool{}
	for topic := range s.left {
		state := s.topics.get(topic)
		if group := state.left.Group; group != "" && !failed[group] {
			err := s.reviewTopic(ctx, topic, &state)
			failed[group] = err != nil
			if err == nil {
				state = s.topics.put(topic, state)
			}
		}
		s.left[topic] = state.left.Left
	}
}

// reviewTopic clears state.left if the reason for it may have ended.
func (s *search) reviewTopic(ctx context.Context, topic string, state *topicState) error {
	left := &state.left
	other, err := s.describe(ctx, left.Group)
	if err != nil {
		return err
	}
	stance := stanceOf(other, topic)
	deleted := errors.Is(s.states[topic].Err, connection.ErrUnknownTopic) // Members keep such a topic until they rebalance.
	left.observe(stance != absent && !deleted, time.Now())
	var released bool
	if left.Kind == evidence.ToReader {
		released, err = s.operatorTakes(ctx, topic)
	} else {
		released, err = s.handsOver(ctx, topic, stance, left)
	}
	if err != nil {
		return err
	}
	own, err := s.ownCommits(ctx, topic)
	if err != nil {
		return err
	}
	changed := !left.id.Matches(s.states[topic].ID) || !maps.Equal(own, left.own)
	gone := stance == waits || left.absentFor >= takeAfter
	if released || changed || gone {
		state.left = leftTopic{}
	}
	return nil
}

// decide applies the rules to what was found so far. withdrawn is true if other groups did not see our claim during the search.
func (s *search) decide(ctx context.Context, topic string, withdrawn, complete bool) error {
	state := s.topics.get(topic)
	var o obstacle
	if !state.taken {
		var err error
		if o, err = s.findObstacle(ctx, topic, state); err != nil {
			return err
		}
	}
	if o.Group == "" && !complete {
		return nil
	}
	state.left = leftTopic{}
	state.waiting = o.Group != "" && !o.keepsClaim
	switch {
	case o.Kind != evidence.Undecided:
		if err := s.leave(ctx, topic, o.Left, &state); err != nil {
			return err
		}
	case o.Group == "" && !withdrawn:
		state.taken = true
	case state.undecidedSince.IsZero():
		state.undecidedSince = time.Now()
	}
	if !s.topics.put(topic, state).taken {
		o.Group = cmp.Or(o.Group, s.group) // Without an obstacle, it waits for our own group to publish the claim.
		s.left[topic] = o.Left
		return nil
	}
	s.left[topic] = evidence.Left{}
	return cmp.Or(s.findFinished(ctx, topic, state), s.findHandovers(ctx, topic))
}

func (s *search) leave(ctx context.Context, topic string, to evidence.Left, state *topicState) (err error) {
	state.undecidedSince = time.Time{}
	state.left = leftTopic{Left: to, id: s.states[topic].ID}
	if state.left.own, err = s.ownCommits(ctx, topic); err != nil {
		return err
	}
	if to.Kind == evidence.ToReader {
		state.reader = to.Group
		return nil
	}
	return s.compareRules(ctx, &state.left)
}

// describe returns a group's state. One that the ACLs hide has no members.
func (s *search) describe(ctx context.Context, group string) (kafkaadmin.GroupState, error) {
	if state, known := s.answers.groups[group]; known {
		return state, nil
	}
	state, err := s.cluster.DescribeGroup(ctx, group)
	if err != nil && !refused(err) {
		return state, err
	}
	s.answers.groups[group] = state
	return state, nil
}

func refused(err error) bool {
	return errors.Is(err, connection.ErrForbidden) || errors.Is(err, connection.ErrUnsupported)
}

// ownCommits returns our group's real commits for a topic.
func (s *search) ownCommits(ctx context.Context, topic string) (map[int32]connection.Committed, error) {
	if s.answers.own == nil && s.states[topic].Err == nil {
		names := slices.DeleteFunc(slices.Collect(maps.Keys(s.left)), func(name string) bool { return s.states[name].Err != nil })
		commits, err := s.cluster.LastCommitted(ctx, s.group, names...)
		if err != nil {
			return nil, err
		}
		for name, partitions := range commits {
			maps.DeleteFunc(partitions, func(_ int32, c connection.Committed) bool {
				return evidence.Classify(s.states[name].ID, c.Offset, c.Metadata).Missing()
			})
		}
		s.answers.own = commits
	}
	return s.answers.own[topic], nil
}

// isNew reports whether our group has no real commit or checkpoint for any partition of a topic.
func (s *search) isNew(ctx context.Context, topic string) (bool, error) {
	if !s.lacksCommit(topic) {
		return false, nil
	}
	own, err := s.ownCommits(ctx, topic)
	if err != nil || len(own) > 0 {
		return false, err
	}
	if s.searchCheckpoints == nil {
		return true, nil
	}
	if isNew, known := s.answers.isNew[topic]; known {
		return isNew, nil
	}
	all := slices.Concat(slices.Collect(maps.Values(s.searched))...)
	all = slices.DeleteFunc(all, func(p evidence.Partition) bool { return !s.lacksCommit(p.Topic) })
	checkpoints := s.searchCheckpoints(all)
	if err := checkpoints.Continue(ctx); err != nil {
		return false, err
	}
	for _, p := range all {
		facts := evidence.Facts{TopicID: s.states[p.Topic].ID, Committed: -1}
		checkpoints.AddTo(&facts, p, nil)
		soFar, known := s.answers.isNew[p.Topic]
		s.answers.isNew[p.Topic] = (soFar || !known) && !facts.WasRead()
	}
	return s.answers.isNew[topic], nil
}

func commitsIn(search evidence.Search, p evidence.Partition) []evidence.OtherCommit {
	var facts evidence.Facts
	search.AddTo(&facts, p, nil)
	return facts.Others
}
