package group

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func TestF31_NewPartitionsAreAssigned(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		prefix := testkafka.UniqueName(t)
		b.CreateTopic(prefix+"-a-delay", 6, nil)
		b.CreateTopic(prefix+"-a-dlq", 1, nil)
		o := groupOptions(b, prefix)
		o.MetadataRefresh = time.Second
		o.Match = func(topic string) bool {
			return strings.HasPrefix(topic, prefix) && strings.HasSuffix(topic, "-delay")
		}
		first, second := startMember(t, o), startMember(t, o)
		awaitOwners(t, 6, first, second)
		_, before := first.generation()

		b.AddPartitions(prefix+"-a-delay", 12)
		awaitOwners(t, 12, first, second)
		for p, claim := range first.held() {
			require.Equal(t, int64(-1), claim.Committed, p)
		}
		b.CreateTopic(prefix+"-b-delay", 2, nil)
		awaitOwners(t, 14, first, second)

		_, after := first.generation()
		require.LessOrEqual(t, after-before, 4, "a change costs one join, two if it is seen at different times")
		claimed := owners(first, second)
		require.NotContains(t, claimed, connection.TopicPartition{Topic: prefix + "-a-dlq", Partition: 0})
	})
}

func TestUnchangedTopicsCauseNoRebalance(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 4, nil)
	b.CreateTopic("not-ours", 4, nil)
	o := groupOptions(b, topic, topic)
	o.MetadataRefresh = 100 * time.Millisecond
	first, second := startMember(t, o), startMember(t, o)
	awaitOwners(t, 4, first, second)
	joins, looks := watchKeys(b, keyJoinGroup), watchKeys(b, keyMetadata)
	b.CreateTopic("not-ours-either", 4, nil)
	require.Eventually(t, func() bool { return looks.Hits() > 30 }, testkafka.Timeout, 10*time.Millisecond)
	require.Zero(t, joins.Hits())
}

func TestStaticMemberGetsPartitionsAddedWhileItWasDown(t *testing.T) {
	// The returning member gets its old assignment back, without a rebalance that would see the new
	// partitions.
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		o := groupOptions(b, topic, topic)
		o.InstanceID = "lonely"
		o.MetadataRefresh = 10 * time.Minute // much longer than we wait
		m := startMember(t, o)
		m.awaitClaims(2)
		m.stop()
		b.AddPartitions(topic, 5)
		back := startMember(t, o)
		back.awaitClaims(5)
	})
}

func TestMemberWithoutTopicsStaysOutOfGroup(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic, late := testkafka.UniqueName(t), testkafka.UniqueName(t)
	b.CreateTopic(topic, 2, nil)
	m := startMember(t, groupOptions(b, topic, topic))
	m.awaitClaims(2)
	idle := startMember(t, groupOptions(b, topic, late))
	require.Eventually(t, func() bool { return strings.Contains(idle.group.Status().LastError, "no topic") }, testkafka.Timeout, 5*time.Millisecond)
	staysIn(t, m)
	b.CreateTopic(late, 1, nil)
	idle.awaitClaims(1)
	m.awaitClaims(2)
	require.Contains(t, idle.held(), connection.TopicPartition{Topic: late, Partition: 0})
}

func TestAssignmentConvergesAfterChurn(t *testing.T) {
	t.Parallel()
	b := testkafka.Need(t) // kfake may never evict a member whose connection closed while it waited for its join.
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 6, nil)
	o := groupOptions(b, topic, topic)
	// Use short timeouts: the group waits for static members, and a member that is stopped during a join
	// stays until the rebalance timeout.
	o.SessionTimeout, o.RebalanceTimeout = 1500*time.Millisecond, 4*time.Second
	var wg sync.WaitGroup
	for i := range 10 {
		wg.Go(func() {
			for j := range 5 {
				o := o
				if i%5 == 0 {
					o.InstanceID = fmt.Sprintf("static-%d", i)
				}
				m := startMember(t, o)
				if (i+j)%3 == 0 {
					awaitBriefly(m)
				}
				m.stop()
				if m.err != nil {
					t.Errorf("member %d, round %d: %v", i, j, m.err)
				}
			}
		})
	}
	wg.Wait()
	last := startMember(t, o)
	last.awaitClaims(6)
}

// awaitBriefly waits up to a second for the member's first assignment. There may be none, because other
// members keep joining and leaving.
func awaitBriefly(m *member) {
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); runtime.Gosched() {
		if _, n := m.generation(); n > 0 {
			return
		}
	}
}

func TestTopicChangesThatNeedRebalanceAreDetected(t *testing.T) {
	state := func(id byte, partitions int) connection.TopicState {
		s := connection.TopicState{ID: offset.TopicID{id}}
		for p := range int32(partitions) {
			s.Partitions = append(s.Partitions, p)
		}
		return s
	}
	base := map[string]topicBaseline{"a": {offset.TopicID{1}, 3}, "b": {offset.TopicID{2}, 1}}
	for name, tc := range map[string]struct {
		now  subscription
		want string
	}{
		"the same":          {subscription{"a": state(1, 3), "b": state(2, 1)}, ""},
		"a new topic":       {subscription{"a": state(1, 3), "b": state(2, 1), "c": state(3, 1)}, "topic c is new"},
		"more partitions":   {subscription{"a": state(1, 4), "b": state(2, 1)}, "topic a has more partitions"},
		"made again":        {subscription{"a": state(9, 3), "b": state(2, 1)}, "topic a was deleted and recreated"},
		"deleted":           {subscription{"a": state(1, 3)}, ""},
		"seen incompletely": {subscription{"a": state(1, 2), "b": state(2, 1)}, ""},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, changed(base, tc.now)) })
	}
}

func TestPartitionLeftOutOfAssignmentCausesRebalance(t *testing.T) {
	// The assignment was computed from stale metadata, with fewer partitions than the member saw when it subscribed.
	g := &Group{client: &saramaClient{planned: map[string]int{"a": 2}}}
	g.subscribed = subscription{"a": {Partitions: []int32{0, 1, 2}}, "b": {Partitions: []int32{0}}}
	base := g.baseline(nil, nil)
	require.Equal(t, 2, base["a"].count)
	require.Equal(t, 1, base["b"].count)
	require.NotEmpty(t, changed(base, g.subscribed))
}

func TestInvalidGroupOptionsAreRejected(t *testing.T) {
	good := groupOptions(testkafka.Addrs{"127.0.0.1:9092"}, "g", "t")
	require.NoError(t, good.validate())
	for want, change := range map[string]func(*Options){
		"group.id":                func(o *Options) { o.ID = "" },
		"group.session_timeout":   func(o *Options) { o.SessionTimeout = time.Millisecond },
		"group.rebalance_timeout": func(o *Options) { o.RebalanceTimeout = o.RebalanceDrain },
		"group.rebalance_drain":   func(o *Options) { o.RebalanceDrain = -1 },
		"kafka.brokers":           func(o *Options) { o.Brokers = nil },
		"group.instance_id":       func(o *Options) { o.InstanceID = "not valid!" },
		"topic filter":            func(o *Options) { o.Match = nil },
	} {
		t.Run(want, func(t *testing.T) {
			o := good
			o.Brokers = slices.Clone(good.Brokers)
			change(&o)
			_, err := New(o, &recorder{t: t}, nil, nil)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestTopicThatReturnsWithoutAnIDIsAssignedAgain(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.Proxy(0).Play(&testkafka.Service{MaxVersions: map[kmsg.Key]int16{kmsg.Metadata: 9}})
	b.CreateTopic("a", 1, nil)
	o := groupOptions(b, "g", "a")
	o.MetadataRefresh = 100 * time.Millisecond
	m := startMember(t, o)
	m.awaitClaims(1)
	session, before := m.generation()
	b.DeleteTopic("a")
	require.ErrorIs(t, commitOne(t, session, "a", 0, 1, ""), kafkaio.ErrGone)
	b.CreateTopic("a", 1, nil)
	m.awaitAssign(before + 1)
}
