// Package manage lists and changes schedules, for the commands, the HTTP API and the console. It reads the schedule
// topics and the runner's commits, so it covers the whole group and needs no running scheduler. It keeps no state.
package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/recordview/mask"
)

// The kinds of error that are not Kafka's fault. Test for them with errors.Is.
var (
	ErrInvalid  = errors.New("invalid request")
	ErrNotFound = errors.New("no such schedule")
	ErrConflict = errors.New("the schedule was changed by someone else")
)

// ErrDisabled means that the configuration has no schedule topics.
var ErrDisabled = invalidf(`schedules.topics is not set: set it in the scheduler's configuration, for example to ["*-schedule"], and pass that file with -c`)

func invalidf(format string, args ...any) error {
	return httpapi.Mark(fmt.Errorf(format, args...), ErrInvalid)
}

// Service reads and writes schedule topics.
type Service struct {
	config  *config.Config
	limits  config.Schedules
	sources *setup.Sources
	mask    *mask.Mask
	cluster connection.Options
	admin   *kafkaadmin.Admin
	fetcher *fetch.Fetcher
	log     *zap.Logger
	finder  RunFinder
	// beforeWrite is a test hook that runs before each write, so that a test can make a concurrent change.
	beforeWrite func()
}

// New returns a Service that connects at its first call. If finder is nil, plans count no pending record.
func New(c *config.Config, finder RunFinder, log *zap.Logger) (_ *Service, err error) {
	if !c.UsesSchedules() {
		return nil, ErrDisabled
	}
	s := &Service{
		config: c, limits: c.Schedules.WithDefaults(), mask: mask.New(c.DeadLetters.Mask), cluster: setup.Cluster(c, log),
		log: log, finder: finder, beforeWrite: func() {},
	}
	if s.sources, err = setup.NewSources(c); err != nil {
		return nil, err
	}
	if s.admin, err = kafkaadmin.New(s.cluster); err != nil {
		return nil, err
	}
	if s.fetcher, err = fetch.New(fetch.Options{Options: s.cluster}, zap.NewNop(), nil); err != nil {
		s.admin.Close()
		return nil, err
	}
	return s, nil
}

// Ping checks that a broker answers.
func (s *Service) Ping(ctx context.Context) error {
	_, err := s.admin.ClusterID(ctx)
	return err
}

// Close closes the connections.
func (s *Service) Close() {
	s.fetcher.Close()
	s.admin.Close()
}

// topics returns the schedule topic with the given name, or all of them for "", and the set of all topics.
func (s *Service) topics(ctx context.Context, name string) (found []kafkaadmin.TopicInfo, exists map[string]bool, err error) {
	if name != "" && !s.config.IsScheduleTopic(name) {
		return nil, nil, invalidf("%.60q is not a schedule topic: want a name that ends in %s and matches schedules.topics (%s)",
			name, config.ScheduleSuffix, strings.Join(s.limits.Topics, ", "))
	}
	if found, exists, err = s.listTopics(ctx, name); err != nil {
		return nil, nil, err
	}
	wanted := s.limits.Topics
	if name != "" {
		wanted = []string{name}
	}
	if err := inspect.RequireVisible(ctx, s.admin, wanted, inspect.TopicNames(found)); err != nil {
		return nil, nil, fmt.Errorf("cannot look at the schedule topics: %w", err)
	}
	if name != "" && len(found) == 0 { // Under scheduler dev, asking for the topic has just created it.
		if found, exists, err = s.listTopics(ctx, name); err != nil {
			return nil, nil, err
		}
	}
	if name != "" && len(found) == 0 {
		return nil, nil, httpapi.Mark(fmt.Errorf("topic %s does not exist: %s", name, createTopic), ErrNotFound)
	}
	slices.SortFunc(found, func(a, b kafkaadmin.TopicInfo) int { return strings.Compare(a.Name, b.Name) })
	return found, exists, nil
}

// listTopics is like topics, but returns only what the cluster lists, unsorted.
func (s *Service) listTopics(ctx context.Context, name string) (found []kafkaadmin.TopicInfo, exists map[string]bool, err error) {
	all, err := s.admin.Topics(ctx)
	if err != nil {
		return nil, nil, err
	}
	exists = map[string]bool{}
	for _, t := range all {
		exists[t.Name] = true
		if t.Name == name || name == "" && s.config.IsScheduleTopic(t.Name) {
			found = append(found, t)
		}
	}
	return found, exists, nil
}

const createTopic = "create it with scheduler topics create"

// oneTopic returns the schedule topic with the given name, and the set of all topics. The name may be "" if there is only one
// schedule topic.
func (s *Service) oneTopic(ctx context.Context, name string) (kafkaadmin.TopicInfo, map[string]bool, error) {
	found, exists, err := s.topics(ctx, name)
	switch {
	case err != nil:
		return kafkaadmin.TopicInfo{}, nil, err
	case len(found) == 0:
		return kafkaadmin.TopicInfo{}, nil, httpapi.Mark(errors.New("no schedule topic exists: "+createTopic), ErrNotFound)
	case len(found) > 1:
		return kafkaadmin.TopicInfo{}, nil, invalidf("there are %d schedule topics, such as %s and %s: name one as the schedule topic (scheduler schedules takes --topic)", len(found), found[0].Name, found[1].Name)
	}
	return found[0], exists, nil
}
