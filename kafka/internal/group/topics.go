package group

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// errNoTopic is reported while there is nothing to take part in.
var errNoTopic = errors.New("no topic of the cluster matches the configured names and patterns: scheduler topics create makes them")

// minDiscoveryBackoff and maxDiscoveryBackoff bound the pause after a failed look for topics.
const (
	minDiscoveryBackoff = 200 * time.Millisecond
	maxDiscoveryBackoff = 2 * time.Second
)

// subscription is what there is to subscribe to.
type subscription map[string]connection.TopicState

// discover reads which topics there are and keeps those that are sources. Internal topics
// never are.
func (g *Group) discover(ctx context.Context) (subscription, error) {
	states, err := g.client.lookup.Topics(ctx)
	if err != nil {
		return nil, err
	}
	view := subscription{}
	for name, state := range states {
		if state.Err == nil && len(state.Partitions) > 0 && !strings.HasPrefix(name, "__") && g.opts.Match(name) {
			view[name] = state
		}
	}
	return view, nil
}

// awaitTopics looks until there is a source. It looks before every join: so no member
// takes a change for new that the group has dealt with already, and ends another
// generation for it. The only error is that ctx has ended.
func (g *Group) awaitTopics(ctx context.Context) (subscription, error) {
	for backoff := minDiscoveryBackoff; ; backoff = min(2*backoff, maxDiscoveryBackoff) {
		view, err := g.discover(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err != nil && len(g.subscribed) > 0:
			// The group re-forms and waits for us. What is new can wait.
			g.reportBrokerError(err)
			return g.subscribed, nil
		case err != nil:
			g.reportBrokerError(err)
		case len(view) > 0:
			g.idling = false
			return view, nil
		default:
			g.idle()
			backoff = min(g.opts.RefreshInterval()/2, maxDiscoveryBackoff)
		}
		if !wait.Sleep(ctx, backoff) {
			return nil, context.Cause(ctx)
		}
	}
}

// idle leaves the group while there is nothing to share: it would wait for us at every
// join of another member.
func (g *Group) idle() {
	if !g.idling {
		g.log.Warn("waiting", zap.Error(errNoTopic))
	}
	g.idling, g.subscribed = true, nil
	g.leave()
	_ = g.status.setJoinError(errNoTopic)
}

// topicBaseline is how much of a topic the present generation accounts for.
type topicBaseline struct {
	id    offset.TopicID
	count int
}

// baseline is what the generation that has just begun knows of the topics: what was
// seen before joining, corrected by what was seen since.
func (g *Group) baseline(assigned map[string][]int32, claims []scheduler.Claim) map[string]topicBaseline {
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
			delete(base, name) // not there when it was claimed: new when it is seen
			continue
		}
		b := base[name]
		b.id = id
		base[name] = b
	}
	// As the leader we know how many partitions were shared out. It may be fewer than we
	// had seen: the broker that was asked then lagged behind the one asked before.
	planned := g.client.plannedCounts()
	for name, b := range base {
		if n, ok := planned[name]; ok {
			b.count = n
			base[name] = b
		}
	}
	return base
}

// changed says what is there that the generation does not account for. A topic that is
// gone is no reason to disturb the others: its claims find out for themselves, and
// the next join leaves it out.
func changed(base map[string]topicBaseline, now subscription) string {
	for name, state := range now {
		b, ok := base[name]
		switch {
		case !ok:
			return fmt.Sprintf("topic %s is new", name)
		case b.id == offset.TopicID{} && state.ID != b.id:
			return fmt.Sprintf("topic %s has a topic id now", name)
		case !b.id.Matches(state.ID):
			return fmt.Sprintf("topic %s was deleted and made again", name)
		case len(state.Partitions) > b.count:
			return fmt.Sprintf("topic %s has more partitions", name)
		}
	}
	return ""
}

// watch looks for new topics and partitions while the generation lasts, and ends it
// when there are some: joining again with what is new makes the group share it out.
func (g *Group) watch(ctx context.Context, base map[string]topicBaseline, done chan struct{}) {
	defer close(done)
	if g.opts.InstanceID != "" && !g.coverageChecked && !g.checkCoverage(ctx, base) {
		g.log.Info("joining again: the group has not shared out every partition")
		g.consumeEnd(errTopicsChanged)
		return
	}
	every := max(g.opts.RefreshInterval()/2, 10*time.Millisecond)
	for wait.Sleep(ctx, every*9/10+rand.N(every/10)) {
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

// checkCoverage is false if the group, at rest, has given a partition of ours to nobody. A
// static member that comes back gets what it had, without anybody looking at the
// topics again: what was made meanwhile would stay unread until something else
// changes. It is asked once, after the first join of the process.
func (g *Group) checkCoverage(ctx context.Context, base map[string]topicBaseline) bool {
	for backoff := joinBackoff; ; backoff = min(2*backoff, maxDiscoveryBackoff) {
		counts, settled, err := g.assigned(ctx)
		switch {
		case err == nil && settled:
			g.coverageChecked = true
			for name, b := range base {
				if counts[name] < b.count {
					return false
				}
			}
			return true
		case err != nil:
			g.log.Debug("the group could not be described", zap.Error(err))
		}
		if !wait.Sleep(ctx, backoff) {
			return true
		}
	}
}

// assigned counts each topic's partitions that have an owner.
func (g *Group) assigned(ctx context.Context) (counts map[string]int, settled bool, err error) {
	req := &sarama.DescribeGroupsRequest{Version: 4, Groups: []string{g.opts.ID}}
	var resp *sarama.DescribeGroupsResponse
	// The commits' connection is used, which must not be cut when the session ends: the
	// last commits come then.
	if _, err := g.committer.coordinator.Do(context.WithoutCancel(ctx), time.Second, connection.Call((*sarama.Broker).DescribeGroups, req, &resp)); err != nil {
		return nil, false, err
	}
	if len(resp.Groups) != 1 {
		return nil, false, sarama.ErrIncompleteResponse
	}
	group := resp.Groups[0]
	if err := connection.CodeError(group.Err); err != nil {
		return nil, false, err
	}
	counts = map[string]int{}
	for _, m := range group.Members {
		a, err := m.GetMemberAssignment()
		if err != nil {
			return nil, false, fmt.Errorf("read the assignment of member %s: %w", m.MemberId, err)
		}
		if a == nil {
			continue
		}
		for topic, partitions := range a.Topics {
			counts[topic] += len(partitions)
		}
	}
	return counts, group.State == "Stable", nil
}
