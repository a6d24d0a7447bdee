package group

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestMembersShareAndTakeOverPartitions(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 6, nil)
		o := groupOptions(b, topic, topic)
		o.SessionTimeout = longSession // Only LeaveGroup can hand the partitions over in time.

		first := startMember(t, o)
		first.awaitClaims(6)
		require.Equal(t, []string{"quiesce", "assign"}, first.history())

		second := startMember(t, o)
		awaitOwners(t, 6, first, second)
		require.Len(t, first.held(), 3)
		require.Equal(t, []string{"quiesce", "assign", "release", "quiesce", "assign"}, first.history())

		second.stop()
		require.NoError(t, second.err)
		require.Equal(t, "release", second.history()[len(second.history())-1])
		first.awaitClaims(6)
	})
}

func TestAssignmentHasTopicIDAndCommittedOffset(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		o := groupOptions(b, topic, topic)

		m := startMember(t, o)
		m.awaitClaims(2)
		claim := m.held()[connection.TopicPartition{Topic: topic, Partition: 1}]
		require.Equal(t, int64(-1), claim.Committed)
		require.Equal(t, 7*24*time.Hour, claim.KeptFor, "the brokers' default")
		require.NotZero(t, claim.TopicID)

		s, _ := m.generation()
		require.NoError(t, commitOne(t, s, topic, 1, 42, "what is done"))
		require.Equal(t, testkafka.Commit{Offset: 42, Metadata: "what is done"}, testkafka.Committed(t, b, topic, topic)[1])
		m.stop()

		again := startMember(t, o)
		again.awaitClaims(2)
		require.Equal(t, kafkaio.Claim{Topic: topic, Partition: 1, TopicID: claim.TopicID, Committed: 42, Metadata: "what is done"}, again.held()[connection.TopicPartition{Topic: topic, Partition: 1}])
		require.Equal(t, int64(-1), again.held()[connection.TopicPartition{Topic: topic, Partition: 0}].Committed)
	})
}

func TestGroupIsNewOnlyWithoutMembersAndCommits(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		o := groupOptions(b, topic, topic)
		isNew := func() bool {
			var result bool
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			asking := o
			asking.BeforeJoin = func(_ context.Context, newGroup bool) {
				result = newGroup
				cancel()
			}
			g, err := New(asking, nil, zap.NewNop(), prometheus.NewRegistry())
			require.NoError(t, err)
			require.NoError(t, g.Run(ctx))
			return result
		}
		require.Eventually(t, isNew, testkafka.Timeout, 10*time.Millisecond) // A slow coordinator gives false.

		m := startMember(t, o)
		m.awaitClaims(1)
		require.False(t, isNew())
		s, _ := m.generation()
		require.NoError(t, commitOne(t, s, topic, 0, 42, ""))
		m.stop()
		require.False(t, isNew())
	})
}

func TestStaticRejoinKeepsPartitions(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 4, nil)
		a, z := groupOptions(b, topic, topic), groupOptions(b, topic, topic)
		a.InstanceID, z.InstanceID = "a", "z"

		first, other := startMember(t, a), startMember(t, z)
		awaitOwners(t, 4, first, other)
		before, assigns := other.generation()
		had, generation := first.held(), first.status().Generation

		first.stop()
		require.NoError(t, first.err)
		back := startMember(t, a)
		back.awaitClaims(len(had))
		require.Equal(t, had, back.held())
		if b.Real() {
			// Only a real broker keeps the generation. The embedded one rebalances when a static member's subscription differs.
			require.Equal(t, generation, back.status().Generation)
			now, n := other.generation()
			require.Equal(t, assigns, n, "the other member should not notice")
			require.Same(t, before, now)
		}
	})
}

func TestDuplicateInstanceIDFencesFirstMember(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		o := groupOptions(b, topic, topic)
		o.InstanceID = "the-one"

		first := startMember(t, o)
		first.awaitClaims(2)
		s, _ := first.generation()
		second := startMember(t, o)
		second.awaitClaims(2)

		require.ErrorIs(t, commitOne(t, s, topic, 0, 1, ""), kafkaio.ErrFenced)
		select {
		case <-first.done:
		case <-time.After(testkafka.Timeout):
			require.FailNow(t, "the fenced process should end")
		}
		require.ErrorIs(t, first.err, ErrFencedInstance)
		require.ErrorContains(t, first.err, "group.instance_id")
		require.ErrorContains(t, first.err, "the-one")
		require.Len(t, second.held(), 2)
		require.NoError(t, func() error { s, _ := second.generation(); return commitOne(t, s, topic, 0, 1, "") }())
	})
}

func TestHandlerCanCommitWhileReleasingPartitions(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		o := groupOptions(b, topic, topic)
		var answers []error // commit results in the last Release call; a new topic may cause an extra rebalance
		var bound time.Duration

		m := startMember(t, o, func(r *recorder) {
			r.release = func(ctx context.Context, s kafkaio.Session, claims []kafkaio.Claim) {
				deadline, ok := ctx.Deadline()
				require.True(t, ok)
				bound, answers = time.Until(deadline), nil
				for _, c := range claims {
					answers = append(answers, commitOne(t, s, c.Topic, c.Partition, 7, "the last"))
				}
			}
		})
		m.awaitClaims(2)
		m.stop()
		require.Equal(t, []error{nil, nil}, answers)
		require.LessOrEqual(t, bound, o.RebalanceDrain)
		require.Equal(t, int64(7), testkafka.Committed(t, b, topic, topic)[0].Offset)
	})
}

func TestGroupStatusIsJoinedOnlyBetweenJoinAndLeave(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	m := startMember(t, groupOptions(b, topic, topic))

	require.Eventually(t, func() bool { return m.group.Status().LastError == errNoTopic.Error() }, testkafka.Timeout, 5*time.Millisecond)
	require.False(t, m.group.Status().Joined)
	b.CreateTopic(topic, 3, nil)
	m.awaitClaims(3)
	s := m.status()
	require.True(t, s.Joined)
	require.Equal(t, 3, s.Claims)
	require.Empty(t, s.LastError)
	session, _ := m.generation()
	require.Equal(t, session.ID(), fmt.Sprintf("%s/%d", s.Member, s.Generation))
	m.stop()
	require.False(t, m.group.Status().Joined)
}

func TestSlowJoinIsLoggedOnce(t *testing.T) {
	core, told := observer.New(zap.InfoLevel)
	g := &Group{log: zap.New(core)}

	joining := g.logSlowJoin()
	require.True(t, joining())
	require.True(t, joining())
	require.Equal(t, 1, told.Len())

	g.active = true
	require.False(t, g.logSlowJoin()())
	require.Equal(t, 1, told.Len())
}

func TestConsumerGroupClientSendsNoFetchRequests(t *testing.T) {
	t.Parallel()
	// sarama's group only assigns partitions. Any records that it fetched would waste memory and never reach
	// the scheduler.
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 8, nil)
	seen := watchKeys(b, keyFetch, keyListOffsets)
	m := startMember(t, groupOptions(b, topic, topic))
	m.awaitClaims(8)
	heartbeats := watchKeys(b, keyHeartbeat)
	require.Eventually(t, func() bool { return heartbeats.Hits() >= 2 }, testkafka.Timeout, 5*time.Millisecond)
	require.Zero(t, seen.Hits())
}

func TestRebalanceStopsSendingBeforeOffsetFetch(t *testing.T) {
	t.Parallel()
	// Other members may own our old partitions by the time that the offsets are fetched.
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 6, nil)
	o := groupOptions(b, topic, topic)
	fetches := watchKeys(b, keyOffsetFetch)
	atQuiesce := make(chan int, 10)
	first := startMember(t, o, func(r *recorder) { r.quiesce = func() { atQuiesce <- fetches.Hits() } })
	first.awaitClaims(6)
	<-atQuiesce
	before := fetches.Hits()
	second := startMember(t, o)
	awaitOwners(t, 6, first, second)
	require.Equal(t, before, <-atQuiesce)
	require.Greater(t, fetches.Hits(), before)
}

func TestAssignedPartitionsShareOneOffsetFetch(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	fetches := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetFetch}, Count: -1, Observe: true, TopLevel: true})
	m, _, _ := joinedMember(t, b, 50)
	_, assigns := m.generation()
	require.Equal(t, assigns, fetches.Hits())
}

func TestStaticMemberSendsNoLeaveGroup(t *testing.T) {
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	leaves := watchKeys(b, keyLeaveGroup)
	o := groupOptions(b, topic, topic)
	o.InstanceID = "static"
	static := startMember(t, o)
	static.awaitClaims(1)
	static.stop()
	require.Zero(t, leaves.Hits())
	dynamic, _, _ := joinedMember(t, b, 1)
	dynamic.stop()
	require.Positive(t, leaves.Hits())
}

func TestRebalanceDuringSetupIsNoJoinError(t *testing.T) {
	b := testkafka.Fake(t)
	core, warned := observer.New(zap.WarnLevel)
	g, err := New(groupOptions(b, "group", "topic"), &recorder{t: t}, zap.New(core), nil)
	require.NoError(t, err)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(sarama.ErrRebalanceInProgress)

	_, err = g.claims(ctx, map[string][]int32{"topic": {0}})

	require.ErrorIs(t, err, sarama.ErrRebalanceInProgress)
	require.Empty(t, warned.All())
	require.NoError(t, g.Run(ctx)) // It closes the group's connections.
}
