package ownership

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/service/cluster/setup"
)

const topic = "orders-retry"

var errDown = errors.New("connection closed")

// fakeCluster has one topic. All commits and checkpoints are of partition 1, and Find asks about partition 0.
type fakeCluster struct {
	id      offset.TopicID
	named   bool
	member  *Member
	clean   bool                  // the other group has stopped cleanly
	reader  *evidence.OtherCommit // another program's commit
	taken   bool                  // by an operator
	own     connection.Committed
	traces  evidence.Traces
	members []kafkaadmin.GroupMember

	subscribers []string

	topicErr, groupErr, searchErr error
	searches                      int
}

func newCluster() *fakeCluster {
	return &fakeCluster{
		id: offset.TopicID{1}, member: NewMember(nil), own: connection.Committed{Offset: -1},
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

func (c *fakeCluster) Subscribers(context.Context, []string) ([]string, error) {
	return c.subscribers, nil
}

func (c *fakeCluster) stoppedCleanly(context.Context, string) (bool, error) { return c.clean, nil }

func (c *fakeCluster) adopt(context.Context, evidence.Partition, offset.TopicID, evidence.OtherCommit) (string, error) {
	return "", nil
}

func (c *fakeCluster) LastCommitted(_ context.Context, group string, _ ...string) (map[string]map[int32]connection.Committed, error) {
	if group == "staging-accepted" && c.taken {
		return map[string]map[int32]connection.Committed{topic: {0: {Metadata: takeMark}}}, nil
	}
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

type readerSearch struct{ commit *evidence.OtherCommit }

func (readerSearch) Continue(context.Context) error { return nil }

func (s readerSearch) AddTo(f *evidence.Facts, _ evidence.Partition, _ error) {
	if s.commit != nil {
		f.Others = []evidence.OtherCommit{*s.commit}
	}
}

func settings(group string) *config.Config {
	return &config.Config{Group: config.Group{ID: group}, Sources: []config.Source{{Topics: []string{topic}, Retry: &config.Retry{}}}}
}

func ask(t *testing.T, lookup evidence.Lookup) (evidence.Facts, error) {
	p := evidence.Partition{Topic: topic}
	found, err := Find(t.Context(), lookup, []evidence.Partition{p})
	return found[p], err
}

func (c *fakeCluster) lookup() evidence.Lookup {
	f := &finder{
		config: settings("staging"), group: "staging", cluster: c, member: c.member, topics: &c.member.topics, predecessors: c,
		named:             func(string) bool { return c.named },
		searchReaders:     func([]evidence.Partition) evidence.Search { return readerSearch{c.reader} },
		searchOthers:      func(all []evidence.Partition) evidence.Search { return fakeSearch{c, all, c.searchErr} },
		searchCheckpoints: func(all []evidence.Partition) evidence.Search { return fakeSearch{c, all, nil} },
	}
	return evidence.Lookup{Needed: func(evidence.Partition) bool { return true }, Begin: f.begin}
}

// asker returns a function that reports whether one process leaves the topic alone.
func (c *fakeCluster) asker(t *testing.T) func() bool {
	lookup := c.lookup()
	return func() bool {
		facts, _ := ask(t, lookup)
		return facts.Left.Group == "production" && facts.Left.Kind != evidence.Undecided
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
		"named":                       {func(c *fakeCluster) { c.named = true }, true},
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
			c.member.Listed(l)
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
			for range d / evidence.LeftInterval {
				require.True(t, isLeft())
				wait.Sleep(t.Context(), evidence.LeftInterval)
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
		_, err := ask(t, c.lookup())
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

func TestWhichStopHandsTheTopicOver(t *testing.T) {
	announce := func(claims, delivery string, allow ...string) map[string]string {
		c := settings("production")
		c.Delivery = delivery
		c.Targets.Allow = allow
		pairs := setup.Announcement(c)
		pairs[claimsKey] = claims
		return pairs
	}
	same := announce(hashOf(topic), "")
	for name, tt := range map[string]struct {
		theirs       map[string]string
		named, clean bool
		left         bool
	}{
		"clean":         {same, true, true, false},
		"crash":         {same, true, false, true},
		"other targets": {announce(hashOf(topic), "", "invoices"), true, true, false},
		"exactly-once":  {announce(hashOf(topic), "exactly-once"), true, true, true},
		"older release": {announce("", ""), true, true, true},
		"pattern":       {same, false, true, true},
	} {
		c := newCluster()
		c.named = tt.named
		c.clean = tt.clean
		c.members[0].Subscription.Announced = tt.theirs
		isLeft := c.asker(t)
		require.True(t, isLeft(), name)
		require.True(t, isLeft(), name)
		c.members = nil
		require.Equal(t, tt.left, isLeft(), name)
	}
}

func TestWhichReaderOfRetryTopicCounts(t *testing.T) {
	stop := func(c *fakeCluster) { c.members = nil }
	commit := func(c *fakeCluster, hold *offset.Hold) {
		stop(c)
		tracker := offset.New(offset.Options{TopicID: c.id})
		tracker.SetHold(hold)
		c.own = connection.Committed{Metadata: testcommit.Exact(t, tracker).Metadata}
	}
	for name, tt := range map[string]struct {
		change     func(*fakeCluster)
		left, held bool
	}{
		"running":                  {func(*fakeCluster) {}, true, false},
		"stopped":                  {stop, false, true},
		"Spring's, before a retry": {func(c *fakeCluster) { c.reader, c.subscribers = nil, []string{"billing-retry-1000"} }, true, false},
		"another, before a retry":  {func(c *fakeCluster) { c.reader, c.subscribers = nil, []string{"archiver"} }, false, false},
		"it has read nothing":      {func(c *fakeCluster) { c.reader.Offset = 0 }, false, false},
		"taken by an operator":     {func(c *fakeCluster) { c.taken = true }, false, false},
		"our decisions": {func(c *fakeCluster) {
			c.reader = &evidence.OtherCommit{Group: "staging-accepted-by", Offset: 5, Metadata: "x"}
		}, false, false},
		"an added partition":    {func(c *fakeCluster) { commit(c, nil) }, false, false},
		"another member holds":  {func(c *fakeCluster) { commit(c, &offset.Hold{Below: 5, Due: 1}) }, false, true},
		"our commits expired":   {func(c *fakeCluster) { c.traces.Checkpoint = &evidence.Checkpoint{TopicID: c.id} }, false, false},
		"our group was renamed": {func(c *fakeCluster) { c.traces.Others = []evidence.OtherCommit{{Group: "old", Stopped: true}} }, false, false},
	} {
		c := newCluster()
		c.named = true
		c.traces.Others = nil
		c.reader = &evidence.OtherCommit{Group: "billing", Offset: 5}
		tt.change(c)
		facts, err := ask(t, c.lookup())
		require.NoError(t, err, name)
		require.Equal(t, tt.left, facts.Left.Kind == evidence.ToReader, name)
		require.Equal(t, tt.held, facts.Reader != nil, name)
	}
}
