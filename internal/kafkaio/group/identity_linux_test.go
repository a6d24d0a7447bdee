package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/instance"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// deriving returns options for a member with a derived instance id, whose session outlasts the test.
func deriving(t *testing.T, b testkafka.Broker, partitions int) (o Options, topic string) {
	t.Helper()
	topic = testkafka.UniqueName(t)
	b.CreateTopic(topic, partitions, nil)
	o = groupOptions(b, topic, topic)
	o.DeriveInstanceID, o.SessionTimeout, o.RebalanceTimeout = true, longSession, longSession
	return o, topic
}

// lockID takes the id that the next member of the group would derive.
func lockID(t *testing.T, group string) *instance.Lock {
	t.Helper()
	host, err := instance.ThisHost()
	require.NoError(t, err)
	lock, err := host.Acquire(group, nil)
	require.NoError(t, err)
	t.Cleanup(lock.Release)
	return lock
}

// startDoomed starts a member with a derived instance id. The returned crash simulates a kill: it stops the member
// without a LeaveGroup request and frees the id for the next process.
func startDoomed(t *testing.T, o Options) (m *member, crash func()) {
	t.Helper()
	lock := lockID(t, o.ID)
	o.InstanceID = lock.ID // A member with a configured id sends no LeaveGroup.
	m = startMember(t, o)
	return m, func() {
		m.stop()
		lock.Release()
	}
}

func described(t *testing.T, b testkafka.Broker, group string) kadm.DescribedGroup {
	t.Helper()
	groups, err := kadm.NewClient(testkafka.Client(t, b)).DescribeGroups(t.Context(), group)
	require.NoError(t, err)
	return groups[group]
}

func TestMembersOnOneHostGetDistinctInstanceIDs(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, topic := deriving(t, b, 4)
		first, second := startMember(t, o), startMember(t, o)
		awaitOwners(t, 4, first, second)
		for _, m := range described(t, b, topic).Members {
			require.NotNil(t, m.InstanceID)
		}
		second.stop()
		first.awaitClaims(4)
		first.stop()
		require.Empty(t, described(t, b, topic).Members)
	})
}

func TestRestartedMemberTakesOverItsInstanceID(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, topic := deriving(t, b, 4)
		unused := lockID(t, topic) // Simulate a scale-down, after which the first free instance id is not the crashed member's.
		doomed, crash := startDoomed(t, o)
		other := startMember(t, o)
		awaitOwners(t, 4, doomed, other)
		had, generation := doomed.held(), doomed.status().Generation
		unused.Release()
		crash()

		o.Announce = map[string]string{"rules": "changed"}
		back := startMember(t, o)
		awaitOwners(t, 4, back, other)
		if b.Real() { // The embedded broker rebalances if the subscription differs.
			require.Equal(t, had, back.held())
			require.Equal(t, generation, back.status().Generation)
		}
		group, err := back.group.view.describe(t.Context())
		require.NoError(t, err)
		require.Len(t, group.Members, 2)
		subscribed, err := group.Members[back.status().Member].GetMemberMetadata()
		require.NoError(t, err)
		require.Equal(t, o.Announce, ParseAnnouncement(subscribed.UserData))
	})
}

func TestAllMembersRejoinAfterCrashingTogether(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, topic := deriving(t, b, 6)
		first, crashFirst := startDoomed(t, o)
		second, crashSecond := startDoomed(t, o)
		awaitOwners(t, 6, first, second)
		crashFirst()
		crashSecond()
		dynamic := o
		dynamic.DeriveInstanceID = false
		waiting := startMember(t, dynamic)
		awaitMembers(t, b, topic, 3)
		awaitOwners(t, 6, waiting, startMember(t, o), startMember(t, o))
	})
}

func awaitMembers(t *testing.T, b testkafka.Broker, group string, n int) {
	t.Helper()
	admin := kadm.NewClient(testkafka.Client(t, b))
	require.Eventually(t, func() bool {
		groups, err := admin.DescribeGroups(t.Context(), group)
		return err == nil && len(groups[group].Members) == n
	}, testkafka.Timeout, 10*time.Millisecond, "the group should have %d members", n)
}

func TestStopDuringJoinLeavesGroup(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, topic := deriving(t, b, 2)
		absent := o
		absent.InstanceID = "absent" // Later joins wait for this static member, which is stopped below.
		m := startMember(t, absent)
		m.awaitClaims(2)
		m.stop()

		joining := startMember(t, o)
		awaitMembers(t, b, topic, 2)
		joining.stop()
		awaitMembers(t, b, topic, 1)
		require.NotContains(t, joining.history(), "assign")
	})
}

func TestFencedMemberRejoinsWithoutInstanceID(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, topic := deriving(t, b, 2)
		first := startMember(t, o)
		first.awaitClaims(2)
		s, _ := first.generation()
		clone := o
		clone.InstanceID = *described(t, b, topic).Members[0].InstanceID
		second := startMember(t, clone)
		second.awaitAssign(1)
		require.ErrorIs(t, commitOne(t, s, topic, 0, 1, ""), kafkaio.ErrFenced)
		member := second.status().Member

		awaitOwners(t, 2, first, second)
		require.Equal(t, member, second.status().Member)
		first.stop()
		require.NoError(t, first.err)
		second.awaitClaims(2)
	})
}

func TestRefusedStaticMemberJoinsAsDynamic(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.UnsupportedVersion, kerr.InvalidRequest, kerr.PolicyViolation} {
		b := testkafka.Fake(t)
		static := func(r kmsg.Request) bool { return r.(*kmsg.JoinGroupRequest).InstanceID != nil }
		refused := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyJoinGroup}, Count: -1, Err: refusal, When: static})
		o, topic := deriving(t, b, 1)
		m := startMember(t, o)
		m.awaitClaims(1)
		require.Equal(t, 1, refused.Hits(), refusal)
		m.stop()
		require.Empty(t, described(t, b, topic).Members)
	}
}

func TestNewPartitionsAreAssignedEvenIfDescribeGroupsFails(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups}, Count: -1, Err: kerr.InvalidRequest})
	o, topic := deriving(t, b, 1)
	m := startMember(t, o)
	m.awaitClaims(1)
	b.AddPartitions(topic, 3)
	m.awaitClaims(3)
}

func TestMemberRestartedWithOtherTopicsIsAssignedOnlyThose(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o, removed := deriving(t, b, 2)
		o.MetadataRefresh = 10 * time.Minute // much longer than we wait
		_, kept := deriving(t, b, 3)
		_, added := deriving(t, b, 4)
		reading := func(topics ...string) Options {
			o.Match = groupOptions(b, o.ID, topics...).Match
			return o
		}
		m, crash := startDoomed(t, reading(removed, kept))
		m.awaitClaims(5)
		crash()

		m, crash = startDoomed(t, reading(kept))
		m.awaitClaims(3)
		_, assigns := m.generation()
		require.Equal(t, 1, assigns, "the handler must not see a topic that is no source")
		crash()

		startMember(t, reading(kept, added)).awaitClaims(7)
	})
}
