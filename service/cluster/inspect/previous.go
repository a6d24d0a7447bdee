package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// PreviousStates reads the pauses of the groups that may have come before the configured one, as after a change of group.id. It
// examines the visible state topics with a default name, and those of the given groups. list may be nil.
func PreviousStates(ctx context.Context, admin *kafkaadmin.Admin, list *TopicList, c *config.Config, sources *setup.Sources, groups ...string) ([]preflight.PreviousState, error) {
	topics, err := list.Read(ctx, admin)
	if err != nil {
		return nil, err
	}
	s := previousSearch{admin: admin, config: c, sources: sources}
	owners := map[string]string{} // the groups by the name of their state topic
	for _, t := range topics {
		if sources.IsSource(t.Name) {
			s.sourceTopics = append(s.sourceTopics, t.Name)
		}
		if IsDefaultStateTopic(t.Name) {
			owners[t.Name] = groupInName(t.Name)
		}
	}
	for _, group := range groups {
		owners[defaultStateTopic(group)] = group
	}
	delete(owners, c.StateTopic())
	if len(owners) == 0 {
		return nil, nil
	}
	listed, _ := admin.Groups(ctx) // This only finds the ids that are hashed in a topic's name, so an error is ignored.
	for _, group := range listed {
		if topic := defaultStateTopic(group); owners[topic] != "" {
			owners[topic] = group
		}
	}
	var found []preflight.PreviousState
	for _, topic := range slices.Sorted(maps.Keys(owners)) {
		previous, err := s.examine(ctx, owners[topic], topic)
		if err != nil {
			return nil, err
		}
		if previous.Paused != nil || previous.Err != "" {
			found = append(found, previous)
		}
	}
	return found, nil
}

// Undecided leaves out the pauses of targets that our group has paused too, or has resumed since.
func Undecided(previous []preflight.PreviousState, stored state.Decisions) (undecided []preflight.PreviousState) {
	for _, s := range previous {
		s.Paused = slices.DeleteFunc(slices.Clone(s.Paused), func(p preflight.PausedTarget) bool {
			_, paused := stored.Of(p.Name)
			return paused || !stored.Resumes[p.Name].At.Before(p.Since)
		})
		undecided = append(undecided, s)
	}
	return undecided
}

// IsDefaultStateTopic reports whether a topic has the name that some group's state topic has by default.
func IsDefaultStateTopic(topic string) bool { return defaultStateTopic(groupInName(topic)) == topic }

func groupInName(stateTopic string) string {
	return strings.TrimSuffix(strings.TrimPrefix(stateTopic, "__"), "-targets")
}

func defaultStateTopic(group string) string {
	c := config.Config{Group: config.Group{ID: group}}
	return c.StateTopic()
}

type previousSearch struct {
	admin        *kafkaadmin.Admin
	config       *config.Config
	sources      *setup.Sources
	sourceTopics []string
}

// examine returns those pauses in a group's state topic that concern us:
//
//	The group                                    Its pauses of
//	has commits for our sources, and
//	  is stopped or reads them                   every target that we may send to
//	  runs on other sources, as after a split    our own targets
//	has none, or is deleted or hidden, and
//	  is not known to run                        our own targets
//	  runs, so it is another service             none
func (s *previousSearch) examine(ctx context.Context, id, topic string) (previous preflight.PreviousState, err error) {
	previous = preflight.PreviousState{Group: id, Topic: topic}
	group, err := s.admin.DescribeGroup(ctx, id)
	committed := false
	if err == nil {
		committed, err = s.hasCommits(ctx, id)
	}
	if err != nil && !connection.IsForbidden(err) {
		return previous, err
	}
	elsewhere := len(group.Members) > 0 && !slices.ContainsFunc(group.Members, s.readsOurSources)
	if elsewhere && !committed {
		return previous, nil
	}
	previous.HasCommits = committed && id != s.config.Group.ID

	ctx, cancel := searchContext(ctx)
	defer cancel()
	stored, err := state.Topic{Name: topic, Cluster: setup.Cluster(s.config, zap.NewNop()), Admin: s.admin, Log: zap.NewNop()}.Decisions(ctx)
	foreign := !committed && (errors.Is(err, state.ErrLayout) || connection.IsForbidden(err))
	if err != nil && !foreign && !errors.Is(err, connection.ErrUnknownTopic) {
		previous.Err = ErrText(err)
	}
	for _, p := range pausedTargets(stored) {
		target, _, _ := tenant.Split(p.Name)
		if s.permitted(target) && (committed && !elsewhere || s.isOwnTarget(target)) {
			previous.Paused = append(previous.Paused, p)
		}
	}
	return previous, nil
}

func (s *previousSearch) hasCommits(ctx context.Context, group string) (bool, error) {
	if len(s.sourceTopics) == 0 {
		return false, nil
	}
	commits, err := s.admin.LastCommitted(ctx, group, s.sourceTopics...)
	for _, partitions := range commits {
		for _, commit := range partitions {
			if commit.Offset >= 0 {
				return true, nil
			}
		}
	}
	return false, err
}

func (s *previousSearch) readsOurSources(m kafkaadmin.GroupMember) bool {
	return m.Subscription != nil && slices.ContainsFunc(m.Subscription.Topics, s.sources.IsSource)
}

func (s *previousSearch) permitted(target string) bool {
	return slices.ContainsFunc(s.sources.Rules(), func(r *delay.Rules) bool { return r.Refuses(target) == "" })
}

// isOwnTarget reports whether the configuration ties a target to our sources: as a business topic or one of its redelivery
// topics, or by an entry of targets.allow other than *.
func (s *previousSearch) isOwnTarget(target string) bool {
	for _, source := range s.sourceTopics {
		if business := s.sources.Of(source).Rules.Business(source); target == business || state.IsRedelivery(target, business, nil) {
			return true
		}
	}
	return slices.ContainsFunc(Settings(s.config).Allow, func(pattern string) bool { return pattern != "*" && delay.MatchGlob(pattern, target) })
}
