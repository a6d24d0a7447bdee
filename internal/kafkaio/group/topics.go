package group

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

var errNoTopic = errors.New("no topic of the cluster matches the configured names and patterns: create them with scheduler topics create")

const (
	minDiscoveryBackoff = 200 * time.Millisecond
	maxDiscoveryBackoff = 2 * time.Second
	// describeTries limits the DescribeGroups attempts when a restarted static member checks that every partition has an owner.
	// If all attempts fail, the member forces a rebalance instead.
	describeTries = 4
)

type subscription map[string]connection.TopicState

// includes reports whether every assigned partition exists in the metadata of the subscribed topics.
func (s subscription) includes(assigned map[string][]int32) bool {
	for topic, partitions := range assigned {
		if slices.ContainsFunc(partitions, func(p int32) bool { return int(p) >= len(s[topic].Partitions) }) {
			return false
		}
	}
	return true
}

// mayHaveInherited reports whether this is a static member that has not yet checked its assignment against the current topics.
// After a restart, a static member gets its old assignment back without a rebalance, even if the topics have changed.
func (g *Group) mayHaveInherited() bool { return g.instanceID() != "" && !g.coverageChecked }

// discover lists the cluster's topics that Options.Match selects, except internal ones.
func (g *Group) discover(ctx context.Context) (subscription, error) {
	states, err := g.client.handle.Topics(ctx, g.opts.Topics...)
	if err != nil {
		return nil, err
	}
	view := subscription{}
	listed := map[string]offset.TopicID{}
	for name, state := range states {
		selected := !strings.HasPrefix(name, "__") && g.opts.Match(name)
		if !selected || errors.Is(state.Err, sarama.ErrUnknownTopicOrPartition) {
			continue
		}
		listed[name] = state.ID // Another error does not show that the topic is absent.
		if state.Err == nil && len(state.Partitions) > 0 {
			view[name] = state
		}
	}
	if g.opts.Listed != nil {
		g.opts.Listed(listed)
	}
	return view, nil
}

// awaitTopics returns the topics to subscribe to, and blocks until there is at least one or ctx ends.
// It runs before every join, so that the join covers the latest topic changes and they cause no second rebalance.
func (g *Group) awaitTopics(ctx context.Context) (subscription, error) {
	for failures := 0; ; {
		backoff := wait.Backoff(minDiscoveryBackoff, maxDiscoveryBackoff, failures)
		view, err := g.discover(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err != nil && len(g.subscribed) > 0:
			// Metadata is unavailable, but the group is waiting for this member, so join with the previous topics.
			g.reportBrokerError(err)
			return g.subscribed, nil
		case err != nil:
			g.reportBrokerError(err)
			failures++
		case len(view) > 0:
			g.idling = false
			return view, nil
		default:
			g.idle()
			failures = 0
			backoff = min(g.opts.RefreshInterval()/2, maxDiscoveryBackoff)
		}
		if !wait.Sleep(ctx, backoff) {
			return nil, context.Cause(ctx)
		}
	}
}

// idle leaves the group while there is no topic to subscribe to. The group would otherwise wait for this member at every rebalance.
func (g *Group) idle() {
	if !g.idling {
		g.log.Warn("waiting for a matching topic", zap.Error(errNoTopic))
	}
	g.idling = true
	g.subscribed = nil
	g.leave()
	_ = g.status.setJoinError(errNoTopic)
}

// topicBaseline is a topic's id and partition count in the current generation.
type topicBaseline struct {
	id    offset.TopicID
	count int
}

// baseline returns each topic's id and partition count at the start of this generation, for detecting later changes. The values
// come from the metadata used for the join. Ids in claims, and counts that this member used as group leader, take precedence.
func (g *Group) baseline(assigned map[string][]int32, claims []kafkaio.Claim) map[string]topicBaseline {
	base := make(map[string]topicBaseline, len(g.subscribed))
	for name, state := range g.subscribed {
		base[name] = topicBaseline{id: state.ID, count: len(state.Partitions)}
	}
	claimed := make(map[string]offset.TopicID, len(assigned))
	for _, c := range claims {
		claimed[c.Topic] = c.TopicID
	}
	for name := range assigned {
		id, ok := claimed[name]
		if !ok {
			delete(base, name) // The topic is missing now, so it counts as new if it appears.
			continue
		}
		b := base[name]
		b.id = id
		base[name] = b
	}
	// If this member computed the assignment as group leader, use the partition counts that the assignment was computed from.
	// A partition that the assignment lacks then looks new, and causes a rebalance.
	planned := g.client.plannedCounts()
	for name, b := range base {
		if n, ok := planned[name]; ok {
			b.count = n
			base[name] = b
		}
	}
	return base
}

// changed returns why the topics need a rebalance, or "".
// A deleted topic needs no rebalance: its readers report the deletion, and the next join omits the topic.
func changed(base map[string]topicBaseline, now subscription) string {
	for name, state := range now {
		b, ok := base[name]
		switch {
		case !ok:
			return fmt.Sprintf("topic %s is new", name)
		case b.id == offset.TopicID{} && state.ID != b.id:
			return fmt.Sprintf("topic %s has a topic id now", name)
		case !b.id.Matches(state.ID):
			return fmt.Sprintf("topic %s was deleted and recreated", name)
		case len(state.Partitions) > b.count:
			return fmt.Sprintf("topic %s has more partitions", name)
		}
	}
	return ""
}

// watch makes the member rejoin when topics or partitions are added, or when its announced key-value pairs change.
func (g *Group) watch(ctx context.Context, base map[string]topicBaseline, done chan struct{}) {
	defer close(done)
	if g.mayHaveInherited() && !g.checkCoverage(ctx, base) {
		g.log.Info("joining again: some partitions may be unassigned")
		g.consumeEnd(errTopicsChanged)
		return
	}
	every := max(g.opts.RefreshInterval()/2, 10*time.Millisecond)
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.topicsChanged:
			g.log.Info("joining again", zap.String("reason", "the member claims other topics"))
			g.consumeEnd(nil) // A nil cause makes this an ordinary rebalance, so the process still reports ready.
			return
		case <-time.After(every*9/10 + rand.N(every/10)):
		}
		// The handler has given up a deleted topic. It counts as new if it returns, even without another topic id.
		for topic := range g.committer.deleted.Range {
			delete(base, topic.(string))
		}
		view, err := g.discover(ctx)
		if err != nil {
			if ctx.Err() == nil {
				g.log.Debug("topics could not be looked up", zap.Error(err))
			}
			continue
		}
		if what := changed(base, view); what != "" {
			g.log.Info("joining again", zap.String("reason", what))
			g.consumeEnd(errTopicsChanged)
			return
		}
	}
}

// checkCoverage waits until the group is stable, and reports whether every partition has an owner. It also returns false if
// DescribeGroups keeps failing.
// A restarted static member needs this check. It gets its old assignment back without a rebalance, so partitions added
// meanwhile may have no owner. So may those of other members, if its previous process was the leader and could not see them.
func (g *Group) checkCoverage(ctx context.Context, base map[string]topicBaseline) bool {
	failures := 0
	for tries := 0; ; tries++ {
		covered, settled, err := g.covered(ctx, base)
		switch {
		case err == nil && settled:
			g.coverageChecked = true
			return covered
		case err != nil:
			g.log.Debug("the group could not be described", zap.Error(err))
			failures++
			if failures == describeTries {
				g.coverageChecked = true
				return false
			}
		}
		if !wait.Sleep(ctx, wait.Backoff(joinBackoff, maxDiscoveryBackoff, tries)) {
			return true
		}
	}
}

// covered asks the coordinator whether every partition in base, and every one that a member has announced, has an owner.
func (g *Group) covered(ctx context.Context, base map[string]topicBaseline) (covered, settled bool, err error) {
	group, err := g.view.describe(ctx)
	if err != nil {
		return false, false, err
	}
	settled = group.State == stateStable
	assigned := map[string]int{}
	wanted := map[string]int{}
	for _, m := range group.Members {
		if meta, err := m.GetMemberMetadata(); err == nil && meta != nil {
			for topic, count := range AnnouncedPartitions(meta) {
				wanted[topic] = max(wanted[topic], count)
			}
		}
		a, err := m.GetMemberAssignment()
		if err != nil {
			return false, false, fmt.Errorf("read the assignment of member %s: %w", m.MemberId, err)
		}
		if a == nil {
			continue
		}
		for topic, partitions := range a.Topics {
			assigned[topic] += len(partitions)
		}
	}
	for topic, b := range base {
		wanted[topic] = b.count
	}
	for topic, count := range wanted {
		if assigned[topic] < count {
			return false, settled, nil
		}
	}
	return true, settled, nil
}
