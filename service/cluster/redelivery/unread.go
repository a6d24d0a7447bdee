package redelivery

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

const (
	// grace is how long a record may wait for a group that exists and does not read. It outlasts a deployment.
	grace = 10 * time.Minute
	// parallelLookups is how many topics are examined at one time.
	parallelLookups = 8
)

// Result says whether a consumer group reads a redelivery topic.
type Result struct {
	Topic

	// Unread means that no member is known to subscribe to the topic, and that its group is gone or has left a record waiting
	// for too long.
	Unread    bool
	GroupGone bool  // the group does not exist, and no other consumer has commits for the topic
	Records   int64 // an upper bound of the records that no group has read, if Unread
	Searched  int   // how many other groups were searched for commits
	Err       error // why nothing is known
}

// Examine looks for records that no group reads. It returns a result for each topic.
func Examine(ctx context.Context, admin *kafkaadmin.Admin, topics []Topic) []Result {
	return examiner{admin: admin}.all(ctx, topics)
}

// ExamineTargets is like Examine for topics that are about to get records, so a topic in which none waits can be Unread too.
func ExamineTargets(ctx context.Context, admin *kafkaadmin.Admin, topics []Topic) []Result {
	return examiner{admin: admin, targets: true}.all(ctx, topics)
}

type examiner struct {
	admin   *kafkaadmin.Admin
	targets bool
}

func (e examiner) all(ctx context.Context, topics []Topic) []Result {
	results := make([]Result, len(topics))
	var running errgroup.Group
	running.SetLimit(parallelLookups)
	for i, t := range topics {
		running.Go(func() error {
			r := &results[i]
			r.Topic = t
			if err := e.examine(ctx, r); !errors.Is(err, connection.ErrUnknownTopic) {
				r.Err = err
			}
			return nil
		})
	}
	_ = running.Wait() // The errors are in the results.
	return results
}

// examine first asks only about the topic's own group, because the search of all groups is slow on a large cluster.
func (e examiner) examine(ctx context.Context, r *Result) error {
	own, err := e.decide(ctx, r.Topic, []string{r.Group})
	if err != nil || !own.Unread {
		return err
	}
	others, err := e.otherGroups(ctx, r)
	if err != nil {
		return err
	}
	final := own
	if len(others) > 0 {
		final, err = e.decide(ctx, r.Topic, append(others, r.Group))
	}
	r.Unread = final.Unread
	r.GroupGone = final.GroupGone
	r.Records = final.Records
	return err
}

// decide judges a topic by the given groups.
func (e examiner) decide(ctx context.Context, t Topic, groups []string) (Result, error) {
	gone := true
	var undescribed []string
	for _, id := range groups {
		group, err := e.admin.DescribeGroup(ctx, id)
		if err != nil || subscribes(group, t.Name) {
			return Result{}, err
		}
		// The commits of a tool, such as a replay that has moved records, say what was read. But no consumer will return.
		tool := id != t.Group && !hadMembers(group)
		switch {
		case !exists(group):
			undescribed = append(undescribed, id)
		case !tool:
			gone = false
		}
	}
	waiting, err := e.backlog(ctx, t.Name, groups)
	harmless := waiting.records == 0 && !e.targets
	if err != nil || harmless {
		return Result{}, err
	}
	for _, id := range undescribed {
		kind, _ := e.admin.GroupType(ctx, id) // After a failure, the answer of DescribeGroup stands.
		switch kind {
		case "share": // It has no commits, so its progress is unknown.
			return Result{}, nil
		case "streams":
			gone = false
		}
	}
	r := Result{Unread: waiting.old, GroupGone: gone, Records: waiting.records}
	switch {
	case gone:
		r.Unread = true
	case e.targets && !r.Unread:
		// Kafka does not say since when a group has had no members, but its backlog on the business topic does.
		waiting, err = e.backlog(ctx, t.Business, groups)
		r.Unread = waiting.old
	}
	return r, err
}

func exists(g kafkaadmin.GroupState) bool {
	dead := g.State == "" || g.State == "Dead"
	return g.Next || !dead
}

func hadMembers(g kafkaadmin.GroupState) bool { return g.Next || g.Type != "" }

// subscribes reports whether a member may subscribe to the topic. Brokers omit the subscriptions during a rebalance.
func subscribes(g kafkaadmin.GroupState, topic string) bool {
	return slices.Contains(g.NextTopics, topic) || slices.ContainsFunc(g.Members, func(m kafkaadmin.GroupMember) bool {
		return m.Subscription == nil || slices.Contains(m.Subscription.Topics, topic)
	})
}

// otherGroups returns the other visible groups that have commits for the topic, and sets r.Searched.
func (e examiner) otherGroups(ctx context.Context, r *Result) ([]string, error) {
	bounds, err := e.admin.Bounds(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	search, err := e.admin.SearchCommits(ctx, r.Group, map[string][]int32{r.Name: slices.Sorted(maps.Keys(bounds))}, "")
	r.Searched = search.Searched
	if err != nil && !kafkaadmin.Refused(err) {
		return nil, err
	}
	groups := map[string]bool{}
	for p := range bounds {
		for _, c := range search.CommitsOf(r.Name, p) {
			groups[c.Group] = true
		}
	}
	return slices.Sorted(maps.Keys(groups)), nil
}

// backlog is the part of a topic that none of some groups has read.
type backlog struct {
	records int64 // includes the transaction markers after the first record
	old     bool  // a record has waited for longer than grace
}

func (e examiner) backlog(ctx context.Context, topic string, groups []string) (backlog, error) {
	first, err := e.firstUnread(ctx, topic, groups)
	if err != nil || len(first) == 0 {
		return backlog{}, err
	}
	recent, why, err := e.admin.BoundsSince(ctx, time.Now().Add(-grace), topic)
	err = errors.Join(err, why[topic])
	if err != nil {
		return backlog{}, err
	}
	var b backlog
	for p, at := range first {
		b.records += max(recent[topic][p].Stable-at.offset, 0)
		older := recent[topic][p].Start - at.offset
		if at.mayBeMarker {
			older--
		}
		b.old = b.old || older > 0
	}
	return b, nil
}

type position struct {
	offset      int64
	mayBeMarker bool // the offset is a commit's, and the ACLs do not allow reading it
}

// firstUnread returns the offset of the first record that none of the groups has read, for each partition that has one.
func (e examiner) firstUnread(ctx context.Context, topic string, groups []string) (map[int32]position, error) {
	bounds, err := e.admin.Bounds(ctx, topic)
	if err != nil {
		return nil, err
	}
	next := map[int32]int64{}
	for _, group := range groups {
		commits, err := e.admin.LastCommitted(ctx, group, topic)
		if err != nil {
			return nil, err
		}
		for p, b := range bounds {
			next[p] = max(next[p], b.Start, commits[topic][p].Offset)
		}
	}
	maps.DeleteFunc(next, func(p int32, at int64) bool { return at >= bounds[p].Stable })
	// A consumer that has read everything often commits the offset of a transaction marker, so look for a record.
	first := map[int32]position{}
	why := e.admin.EachFirstRecord(ctx, map[string]map[int32]int64{topic: next}, func(rec delay.Record) {
		first[rec.Partition] = position{offset: rec.Offset}
	})
	if !connection.IsForbidden(why[topic]) {
		return first, why[topic]
	}
	for p, at := range next {
		first[p] = position{offset: at, mayBeMarker: at > bounds[p].Start}
	}
	return first, nil
}
