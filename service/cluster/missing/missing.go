// Package missing finds the source and target topics that do not exist, and the topic that was probably meant. Only a
// Watcher has state. Delivery never depends on the result.
package missing

import (
	"context"
	"errors"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/typo"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// maxTypos is the most typos in a near name.
const maxTypos = 2

// Topic is a topic that does not exist, or that the ACLs hide.
type Topic struct {
	Name   string `json:"name"`
	Source bool   `json:"source,omitempty"` // the configuration lists it; otherwise it is a target
	Denied bool   `json:"denied,omitempty"` // the brokers do not say whether it exists
	Near   string `json:"near,omitempty"`   // for a source, a similar topic that is not read
}

// Cluster is the part of kafkaadmin.Admin that this package uses.
type Cluster interface {
	DescribeTopics(ctx context.Context, names ...string) (map[string]kafkaadmin.TopicState, error)
	Topics(ctx context.Context) ([]kafkaadmin.TopicInfo, error)
}

// SourceNames returns the topics that the sources list by name, sorted.
func SourceNames(c *config.Config) (names []string) {
	for i := range c.Sources {
		names = append(names, c.Sources[i].Topics...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !delay.ValidTopic(name) })
}

// Sources returns the missing source topics, with their near names.
func Sources(ctx context.Context, cluster Cluster, c *config.Config) ([]Topic, error) {
	found, err := find(ctx, cluster, c, SourceNames(c))
	if len(found) == 0 {
		return nil, err
	}
	all, err := cluster.Topics(ctx)
	for i := range found {
		found[i].Near = nearName(c, found[i].Name, all)
	}
	return found, err
}

func find(ctx context.Context, cluster Cluster, c *config.Config, names []string) (found []Topic, err error) {
	states, err := cluster.DescribeTopics(ctx, names...)
	for _, name := range names {
		denied := errors.Is(states[name].Err, connection.ErrForbidden)
		if denied || errors.Is(states[name].Err, connection.ErrUnknownTopic) {
			found = append(found, Topic{Name: name, Source: c.Names(name), Denied: denied})
		}
	}
	return found, err
}

var separators = strings.NewReplacer("-", "", "_", "", ".", "")

func fold(name string) string { return separators.Replace(strings.ToLower(name)) }

// nearName returns the most similar topic that is no source and no dead-letter topic, or "". Case and separators do not count.
func nearName(c *config.Config, name string, all []kafkaadmin.TopicInfo) (near string) {
	name = fold(name)
	allowed := maxTypos
	for _, t := range all {
		if _, read := c.SourceFor(t.Name); read || c.IsDeadLetter(t.Name) {
			continue
		}
		for typo.Within(name, fold(t.Name), allowed) {
			near = t.Name
			allowed--
		}
	}
	return near
}
