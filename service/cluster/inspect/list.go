package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// Topics returns those of the named topics that exist and are visible, sorted by name. If names is nil, it lists all topics.
func Topics(ctx context.Context, admin *kafkaadmin.Admin, names []string) ([]kafkaadmin.TopicInfo, error) {
	if names == nil {
		return admin.Topics(ctx)
	}
	states, err := admin.DescribeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
	var found []kafkaadmin.TopicInfo
	for _, name := range slices.Sorted(maps.Keys(states)) {
		s := states[name]
		if !errors.Is(s.Err, connection.ErrUnknownTopic) && !errors.Is(s.Err, connection.ErrForbidden) {
			found = append(found, kafkaadmin.TopicInfo{Name: name, ID: s.ID, Partitions: len(s.Partitions), Err: s.Err})
		}
	}
	return found, err
}

// searchEvery is how often a TopicList reads the metadata of all topics.
const searchEvery = time.Hour

// TopicList serves a poll that needs some named topics, and others that only a search finds. It searches rarely, so that the
// poll does not cost more on a cluster with many foreign topics. A nil TopicList lists all topics each time.
type TopicList struct {
	named    []string
	wanted   func(topic string) bool
	found    []string
	searched time.Time
}

// NewTopicList returns a list of the named topics and those that wanted selects. It returns nil if named is nil.
func NewTopicList(named []string, wanted func(topic string) bool) *TopicList {
	if named == nil {
		return nil
	}
	return &TopicList{named: named, wanted: wanted}
}

// Read returns the topics that exist, and possibly others. hints are topics that may be newer than the last search.
func (l *TopicList) Read(ctx context.Context, admin *kafkaadmin.Admin, hints ...string) ([]kafkaadmin.TopicInfo, error) {
	if l == nil {
		return admin.Topics(ctx)
	}
	unwanted := func(topic string) bool { return !l.wanted(topic) }
	var names []string
	if time.Since(l.searched) < searchEvery {
		names = slices.Concat(l.named, l.found, slices.DeleteFunc(hints, unwanted))
	}
	topics, err := Topics(ctx, admin, names)
	if err != nil {
		return nil, err
	}
	if names == nil {
		l.searched = time.Now()
	}
	l.found = slices.DeleteFunc(TopicNames(topics), unwanted)
	return topics, nil
}

// Bounds returns the bounds of all topics, or the error of the first that has none.
func Bounds(ctx context.Context, admin *kafkaadmin.Admin, topics []string) (map[string]map[int32]kafkaadmin.Bounds, error) {
	all, _, err := admin.AllBounds(ctx, topics...)
	for _, name := range topics {
		if err == nil && all[name] == nil {
			all[name], err = admin.Bounds(ctx, name) // Unlike AllBounds, it waits for an election.
		}
	}
	return all, err
}
