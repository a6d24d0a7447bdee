package ownership

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

const topic = "orders-delay"

var errDown = errors.New("connection closed")

// fakeCluster has one topic. All commits and checkpoints are of partition 1, and Find asks about partition 0.
type fakeCluster struct {
	id       offset.TopicID
	named    bool
	listings Listings
	own      connection.Committed
	traces   evidence.Traces
	members  []kafkaadmin.GroupMember

	topicErr, groupErr, searchErr error
	searches                      int
}

func newCluster() *fakeCluster {
	return &fakeCluster{
		id: offset.TopicID{1}, own: connection.Committed{Offset: -1},
		traces:  evidence.Traces{Others: []evidence.OtherCommit{{Group: "production"}}},
		members: []kafkaadmin.GroupMember{{Subscription: &kafkaadmin.Subscription{Topics: []string{topic}}}},
	}
}

func (c *fakeCluster) DescribeTopics(_ context.Context, names ...string) (map[string]kafkaadmin.TopicState, error) {
	states := map[string]kafkaadmin.TopicState{}
	for _, name := range names {
		states[name] = kafkaadmin.TopicState{ID: c.id, Partitions: []kafkaadmin.PartitionState{{ID: 0}, {ID: 1}}}
	}
	return states, c.topicErr
}

func (c *fakeCluster) DescribeGroup(context.Context, string) (kafkaadmin.GroupState, error) {
	if c.groupErr != nil {
		return kafkaadmin.GroupState{}, c.groupErr
	}
	return kafkaadmin.GroupState{Members: c.members}, nil
}

func (c *fakeCluster) LastCommitted(context.Context, string, ...string) (map[string]map[int32]connection.Committed, error) {
	return map[string]map[int32]connection.Committed{topic: {0: {Offset: -1}, 1: c.own}}, nil
}

type fakeSearch struct {
	cluster    *fakeCluster
	partitions []evidence.Partition
	err        error
}

func (s fakeSearch) Continue(context.Context) error {
	s.cluster.searches += len(s.partitions)
	return s.err
}

func (s fakeSearch) AddTo(f *evidence.Facts, p evidence.Partition, _ error) {
	if p.ID == 1 && slices.Contains(s.partitions, p) {
		f.Traces = s.cluster.traces
	}
}

func (c *fakeCluster) lookup() evidence.Lookup {
	f := &finder{
		cluster: c, listings: &c.listings, named: func(string) bool { return c.named },
		searchOthers:      func(all []evidence.Partition) evidence.Search { return fakeSearch{c, all, c.searchErr} },
		searchCheckpoints: func(all []evidence.Partition) evidence.Search { return fakeSearch{c, all, nil} },
	}
	return evidence.Lookup{Needed: func(evidence.Partition) bool { return true }, Begin: f.begin}
}

// asker returns a function that reports whether one process leaves the topic alone.
func (c *fakeCluster) asker(t *testing.T) func() bool {
	lookup := c.lookup()
	return func() bool {
		groups, _ := Find(t.Context(), lookup, []string{topic})
		return groups[topic] == "production"
	}
}

func TestWhichTopicIsLeftAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fakeCluster)
		left   bool
	}{
		"a running group's":           {func(*fakeCluster) {}, true},
		"its group rebalances":        {func(c *fakeCluster) { c.members[0].Subscription = nil }, true},
		"our placeholder":             {func(c *fakeCluster) { c.own = connection.Committed{Metadata: offset.Candidate} }, true},
		"checkpoint of another topic": {func(c *fakeCluster) { c.traces.Checkpoint = &evidence.Checkpoint{TopicID: offset.TopicID{2}} }, true},
		"further groups are unknown":  {func(c *fakeCluster) { c.searchErr = errDown }, true},
		"named":                       {func(c *fakeCluster) { c.named = true }, false},
		"our commit":                  {func(c *fakeCluster) { c.own.Offset = 0 }, false},
		"our checkpoint":              {func(c *fakeCluster) { c.traces.Checkpoint = &evidence.Checkpoint{TopicID: c.id} }, false},
		"no other commit":             {func(c *fakeCluster) { c.traces.Others = nil }, false},
		"no members":                  {func(c *fakeCluster) { c.members = nil }, false},
		"handed over":                 {func(c *fakeCluster) { c.members[0].Subscription.Topics = []string{"other-delay"} }, false},
		"members are hidden":          {func(c *fakeCluster) { c.groupErr = connection.ErrForbidden }, false},
		"members are unknown":         {func(c *fakeCluster) { c.groupErr = errDown }, false},
	} {
		c := newCluster()
		tt.change(c)
		require.Equal(t, tt.left, c.asker(t)(), name)
	}
}

func TestTopicThatAppearedWhileMemberRanIsNotLeftAlone(t *testing.T) {
	type listing = map[string]offset.TopicID
	present := listing{topic: {1}}
	for name, tt := range map[string]struct {
		listings []listing
		left     bool
	}{
		"always there":       {[]listing{present, {topic: {1}, "new-delay": {3}}}, true},
		"once without an id": {[]listing{present, {topic: {}}, present}, true},
		"the first topic":    {[]listing{nil, present}, false},
		"a further topic":    {[]listing{{"old-delay": {3}}, present, present}, false},
		"deleted meanwhile":  {[]listing{present, nil, present}, false},
		"recreated":          {[]listing{{topic: {2}}, present}, false},
	} {
		c := newCluster()
		for _, l := range tt.listings {
			c.listings.Add(l)
		}
		require.Equal(t, tt.left, c.asker(t)(), name)
	}
}

func TestTopicIsTakenAfterTenMinutesWithoutMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		isLeft := c.asker(t)
		staysLeft := func(d time.Duration) {
			t.Helper()
			for range d / evidence.LeftToInterval {
				require.True(t, isLeft())
				wait.Sleep(t.Context(), evidence.LeftToInterval)
			}
		}
		staysLeft(time.Minute)
		c.searches = 0
		members := c.members
		c.members = nil
		staysLeft(9 * time.Minute)
		for _, err := range []*error{&c.groupErr, &c.topicErr} {
			*err = errDown
			staysLeft(time.Hour)
			*err = nil
		}
		staysLeft(10 * time.Second)
		c.members = members
		staysLeft(time.Minute)
		c.members = nil
		staysLeft(10 * time.Minute)
		require.Zero(t, c.searches, "all groups are searched again and again")
		require.False(t, isLeft())
	})
}

func TestRefusedDescriptionOfGroupEndsTheSearch(t *testing.T) {
	for failure, want := range map[error]error{connection.ErrForbidden: nil, connection.ErrUnsupported: nil, errDown: errDown} {
		c := newCluster()
		c.groupErr = failure
		_, err := Find(t.Context(), c.lookup(), []string{topic})
		require.Equal(t, want, err)
	}
}

func TestTopicIsTakenAtOnce(t *testing.T) {
	for name, change := range map[string]func(*fakeCluster){
		"another of our members has committed": func(c *fakeCluster) { c.own.Offset = 0 },
		"it was recreated": func(c *fakeCluster) {
			c.id = offset.TopicID{2}
			c.traces.Others = nil
		},
	} {
		c := newCluster()
		isLeft := c.asker(t)
		require.True(t, isLeft())
		change(c)
		require.False(t, isLeft(), name)
	}
}
