package ownership

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/offset/evidence"
)

const (
	// contestTimeout is how long a member waits for another group to withdraw its claim, or to finish a rebalance.
	contestTimeout = 10 * time.Second
	// SettlesIn is how long a group needs to give way, including its rebalance.
	SettlesIn = 2 * contestTimeout
	// strangerTimeout is how long a first start waits for the rebalance of a scheduler group that may have nothing to do with the topic.
	strangerTimeout = 3 * time.Second
)

// obstacle is a group for which a topic's partitions wait. The zero value is none.
type obstacle struct {
	evidence.Left

	keepsClaim bool // it is the other group that should give way
}

// rival is another scheduler group, as far as it concerns one topic.
type rival struct {
	group     string
	stance    stance
	committed bool // it has a real commit for the topic
}

// findSubscribers finds the groups that may claim a topic without having a commit for it yet.
func (s *search) findSubscribers(ctx context.Context) (err error) {
	var named []string
	for topic := range s.searched {
		if s.named(topic) && !s.topics.get(topic).taken {
			named = append(named, topic)
		}
	}
	if len(named) == 0 {
		return nil
	}
	s.answers.subscribers, err = s.cluster.Subscribers(ctx, named)
	if refused(err) {
		return nil
	}
	return err
}

// findObstacle returns the first group to which the topic is left, or else one that leaves it undecided.
func (s *search) findObstacle(ctx context.Context, topic string, state topicState) (found obstacle, _ error) {
	rivals, err := s.rivals(ctx, topic)
	if err != nil {
		return found, err
	}
	var waited time.Duration
	if !state.undecidedSince.IsZero() {
		waited = time.Since(state.undecidedSince)
	}
	for _, r := range rivals {
		o, err := s.judge(ctx, topic, r, waited)
		if err != nil || o.Kind != evidence.Undecided {
			return o, err
		}
		if o.Group != "" && (found.Group == "" || !o.keepsClaim) {
			found = o
		}
	}
	reader, err := s.runningReader(ctx, topic)
	if reader != "" {
		found = obstacle{Left: evidence.Left{Group: reader, Kind: evidence.ToReader}}
	}
	return found, err
}

// rivals returns the other groups that may read the topic.
func (s *search) rivals(ctx context.Context, topic string) (all []rival, _ error) {
	committed := map[string]bool{}
	for _, group := range s.answers.subscribers {
		committed[group] = false
	}
	for _, p := range s.searched[topic] {
		for _, c := range commitsIn(s.others, p) {
			if _, subscribes := committed[c.Group]; subscribes || !c.Stopped {
				committed[c.Group] = true
			}
		}
	}
	delete(committed, s.group)
	for _, group := range slices.Sorted(maps.Keys(committed)) {
		state, err := s.describe(ctx, group)
		if err != nil {
			return nil, err
		}
		if MayRead(state, topic) {
			all = append(all, rival{group, stanceOf(state, topic), committed[group]})
		}
	}
	return all, nil
}

// judge decides what a rival means for a topic that has been undecided for the time waited.
func (s *search) judge(ctx context.Context, topic string, r rival, waited time.Duration) (obstacle, error) {
	left := obstacle{Left: evidence.Left{Group: r.group, Kind: evidence.ToScheduler}}
	appeared := s.member != nil && s.member.listings.appeared(topic)
	if r.committed && !appeared {
		if isNew, err := s.isNew(ctx, topic); isNew || err != nil {
			return left, err
		}
	}
	own, err := s.ownCommits(ctx, topic)
	if err != nil {
		return obstacle{}, err
	}
	committed := len(own) > 0
	undecided := obstacle{Left: evidence.Left{Group: r.group}, keepsClaim: true}
	mayWait := s.member != nil && waited < contestTimeout
	switch {
	case r.stance == rebalancing && mayWait && s.mayHideClaim(topic, r, waited):
		return undecided, nil
	case r.stance != claims:
		return obstacle{}, nil
	case mayWait && s.precedes(r, committed):
		return undecided, nil
	case committed && !r.committed: // A group that cannot start must not stall a working one.
		return obstacle{}, nil
	case mayWait && !r.committed:
		undecided.keepsClaim = false
		return undecided, nil
	case s.member == nil && committed: // Running members do not give a topic up.
		ours, err := s.describe(ctx, s.group)
		if err != nil || MayRead(ours, topic) {
			return obstacle{}, err
		}
	}
	return left, nil
}

// precedes says which of two groups keeps its claim if each sees the other's. They come to opposite results.
func (s *search) precedes(r rival, committed bool) bool {
	if committed != r.committed {
		return committed
	}
	return s.group < r.group
}

// mayHideClaim reports whether a rival's rebalance is worth waiting for. Without a commit, it matters only if both groups have just
// begun with the topic. Our own process is in several groups, whose ids begin alike.
func (s *search) mayHideClaim(topic string, r rival, waited time.Duration) bool {
	if r.committed {
		return true
	}
	ours := strings.HasPrefix(r.group, s.config.Group.ID)
	firstStart := s.named(topic) && s.lacksCommit(topic) && len(s.answers.own[topic]) == 0
	return firstStart && !ours && waited < strangerTimeout
}
