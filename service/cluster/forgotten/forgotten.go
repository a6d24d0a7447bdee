// Package forgotten finds the delay and retry topics that producers use and that nobody reads, as when a topic is missing
// from sources. It keeps no state, and names a topic only with proof: whatever fails or is denied makes it silent.
package forgotten

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
)

const (
	// timeLimit bounds a search, which is never what the user is waiting for.
	timeLimit = 10 * time.Second
	// groupLookups is how many groups are examined at one time.
	groupLookups = 8
	// maxTopics and maxPartitions bound the sample, which has two records of each partition.
	maxTopics     = 200
	maxPartitions = 2
)

// Find returns the topics, sorted, that have the name of a delay or retry topic and a record with the scheduler's headers,
// and that neither a source nor any consumer group reads.
func Find(ctx context.Context, c *config.Config) []string {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()

	bounds := candidates(ctx, admin, c)
	if len(bounds) == 0 {
		return nil
	}
	// The groups come first, so that no record is read from a topic that is in use.
	topics := withoutReader(ctx, admin, c.Group.ID, slices.Sorted(maps.Keys(bounds)))
	topics = topics[:min(len(topics), maxTopics)]
	return withOurHeaders(ctx, admin, topics, bounds)
}

// candidates returns the partitions with records of the other delay and retry topics that may be read.
func candidates(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config) map[string]map[int32]kafkaadmin.Bounds {
	all, _ := admin.Topics(ctx)
	var names []string
	for _, t := range all {
		_, isSource := c.SourceFor(t.Name)
		_, role := delay.Locate(t.Name)
		if role != delay.RoleBusiness && !isSource && !mayBeOwn(c, t.Name) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	states, _ := admin.DescribeTopics(ctx, names...)
	names = slices.DeleteFunc(names, func(name string) bool { return states[name].Err != nil || states[name].Operations.Denies("READ") })
	if len(names) == 0 {
		return nil
	}
	bounds, _, _ := admin.AllBounds(ctx, names...)
	for topic, partitions := range bounds {
		maps.DeleteFunc(partitions, func(_ int32, b kafkaadmin.Bounds) bool { return b.Start >= b.Stable })
		if len(partitions) == 0 {
			delete(bounds, topic)
		}
	}
	return bounds
}

// mayBeOwn reports whether a topic has another job in this configuration, whatever its name.
func mayBeOwn(c *config.Config, topic string) bool {
	return strings.HasPrefix(topic, "__") || c.IsDeadLetter(topic) || c.IsScheduleTopic(topic)
}

// withoutReader returns those of the topics that no group reads, or nil unless every group was seen.
func withoutReader(ctx context.Context, admin *kafkaadmin.Admin, own string, topics []string) []string {
	// Without Describe on the cluster, the brokers list only some groups, and do not say so.
	allowed, _ := admin.ClusterOperations(ctx)
	if !slices.Contains(allowed, "DESCRIBE") {
		return nil
	}
	groups, err := admin.Groups(ctx)
	if err != nil {
		return nil
	}
	for batch := range slices.Chunk(groups, groupLookups) {
		read := make([][]string, len(batch))
		var wg sync.WaitGroup
		for i, group := range batch {
			wg.Go(func() { read[i] = mayRead(ctx, admin, group, group == own, topics) })
		}
		wg.Wait()
		taken := slices.Concat(read...)
		topics = slices.DeleteFunc(topics, func(topic string) bool { return slices.Contains(taken, topic) })
		if len(topics) == 0 {
			break
		}
	}
	return topics
}

// mayRead returns the topics that a group subscribes to or has committed, or all of them if that is unknown. The commits
// of our own group do not count, because they outlast a topic's removal from sources.
func mayRead(ctx context.Context, admin *kafkaadmin.Admin, group string, own bool, topics []string) []string {
	state, err := admin.DescribeGroup(ctx, group)
	if err != nil {
		return topics
	}
	read := slices.Clone(state.NextTopics)
	for _, m := range state.Members {
		switch {
		case m.Subscription != nil:
			read = append(read, m.Subscription.Topics...)
		case own: // It is rebalancing.
			return topics
		}
	}
	if own {
		return read
	}
	commits, err := admin.LastCommitted(ctx, group, topics...)
	if err != nil {
		return topics
	}
	for topic, partitions := range commits {
		for _, commit := range partitions {
			if commit.Offset >= 0 {
				read = append(read, topic)
				break
			}
		}
	}
	return read
}

// withOurHeaders returns those of the topics in which the oldest or a newest record of a few partitions is meant for a scheduler.
func withOurHeaders(ctx context.Context, admin *kafkaadmin.Admin, topics []string, bounds map[string]map[int32]kafkaadmin.Bounds) []string {
	oldest := map[string]map[int32]int64{}
	newest := map[string]map[int32]int64{}
	for _, topic := range topics {
		oldest[topic] = map[int32]int64{}
		newest[topic] = map[int32]int64{}
		partitions := slices.Sorted(maps.Keys(bounds[topic]))
		for _, p := range partitions[:min(len(partitions), maxPartitions)] {
			b := bounds[topic][p]
			oldest[topic][p] = b.Start
			newest[topic][p] = max(b.Start, b.Stable-2) // The last offset may be a transaction marker.
		}
	}
	var mu sync.Mutex // guards ours
	ours := map[string]bool{}
	rules := &delay.Rules{}
	for _, from := range []map[string]map[int32]int64{newest, oldest} {
		maps.DeleteFunc(from, func(topic string, _ map[int32]int64) bool { return ours[topic] })
		admin.EachFirstRecord(ctx, from, func(rec delay.Record) {
			mu.Lock()
			defer mu.Unlock()
			if rules.MeantForUs(rec.Headers) {
				ours[rec.Topic] = true
			}
		})
	}
	return slices.Sorted(maps.Keys(ours))
}
