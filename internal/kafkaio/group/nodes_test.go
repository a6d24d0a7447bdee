package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// These subtests each disturb a single broker, and share one cluster of three.
func TestGroupSurvivesOneBrokerFailure(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for _, tc := range []struct {
			name string
			run  func(*testing.T, testkafka.Nodes)
		}{
			{"a silent broker holds up nobody", silentBroker},
			{"the generation goes on when the coordinator moves", coordinatorMoves},
			{"the generation goes on when the coordinator is silent for a while", coordinatorSilent},
			{"the generation goes on when the coordinator is killed", coordinatorKilled},
			{"a partition without a leader disturbs nobody and is shared out like any other", leaderless},
		} {
			t.Run(tc.name, func(t *testing.T) { tc.run(t, b.(testkafka.Nodes)) })
		}
	}, testkafka.WithBrokers(3))
}

// spread creates a topic with two partitions for each broker.
func spread(b testkafka.Nodes, topic string) (partitions int) {
	var replicas [][]int32
	for range 2 {
		for _, id := range b.NodeIDs() {
			replicas = append(replicas, []int32{id})
		}
	}
	b.CreateTopicOn(topic, replicas, nil)
	return len(replicas)
}

func leaderless(t *testing.T, b testkafka.Nodes) {
	topic := testkafka.UniqueName(t)
	n := spread(b, topic)
	o := groupOptions(b, topic, topic)
	o.MetadataRefresh = 500 * time.Millisecond
	m := startMember(t, o)
	m.awaitClaims(n)
	undo := b.Leaderless(topic, 1)
	defer undo()
	staysIn(t, m)
	second := startMember(t, o)
	awaitOwners(t, n, m, second)
	require.Contains(t, owners(m, second), connection.TopicPartition{Topic: topic, Partition: 1})
	s, _ := second.generation()
	require.NoError(t, commitOne(t, s, topic, 1, 1, ""))
}

// coordinator waits until the group has a coordinator, and returns it.
func coordinator(t *testing.T, b testkafka.Nodes, group string) (node int32) {
	require.Eventually(t, func() bool {
		node = b.Coordinator(group)
		return node >= 0
	}, testkafka.Timeout, 50*time.Millisecond)
	return node
}

func silentBroker(t *testing.T, b testkafka.Nodes) {
	topic := testkafka.UniqueName(t)
	n := spread(b, topic)
	silent := (coordinator(t, b, topic) + 1) % 3
	o := groupOptions(testkafka.Only(b, silent), topic, topic)
	o.MetadataRefresh = 500 * time.Millisecond
	o.SessionTimeout = longSession // A join that waits for a session to expire fails the test.
	m := startMember(t, o)
	m.awaitClaims(n)
	b.Freeze(silent)
	defer b.Thaw(silent)
	staysIn(t, m)
	s, _ := m.generation()
	// Commits fail until the silent broker has dropped out of the in-sync replicas.
	require.Eventually(t, func() bool { return commitOne(t, s, topic, 0, 1, "") == nil }, testkafka.Timeout, 50*time.Millisecond)

	o.Brokers = b.Addrs() // A new member needs an address that answers.
	second := startMember(t, o)
	awaitOwners(t, n, m, second)
	second.stop()
	m.awaitClaims(n)
}

func coordinatorMoves(t *testing.T, b testkafka.Nodes) {
	topic := testkafka.UniqueName(t)
	n := spread(b, topic)
	m := startMember(t, groupOptions(b, topic, topic))
	m.awaitClaims(n)
	s, assigns := m.generation()
	b.MoveCoordinator(topic)
	require.Eventually(t, func() bool { return commitOne(t, s, topic, 0, 1, "after") == nil }, testkafka.Timeout, 50*time.Millisecond)
	staysIn(t, m)
	_, now := m.generation()
	require.Equal(t, assigns, now)
	require.True(t, m.group.Status().Joined)
}

func coordinatorSilent(t *testing.T, b testkafka.Nodes) {
	topic := testkafka.UniqueName(t)
	n := spread(b, topic)
	node := coordinator(t, b, topic)
	o := groupOptions(testkafka.Only(b, node), topic, topic)
	o.RebalanceTimeout = 6 * time.Second // This makes a commit time out long before the session expires.
	m := startMember(t, o)
	m.awaitClaims(n)
	s, assigns := m.generation()
	b.Freeze(node)
	require.ErrorIs(t, commitOne(t, s, topic, 0, 1, ""), kafkaio.ErrUnavailable)
	b.Thaw(node)
	require.Eventually(t, func() bool { return commitOne(t, s, topic, 0, 2, "") == nil }, testkafka.Timeout, 50*time.Millisecond)
	_, now := m.generation()
	require.Equal(t, assigns, now, "the generation should go on")
}

func coordinatorKilled(t *testing.T, b testkafka.Nodes) {
	cluster, ok := b.(*testkafka.Cluster)
	if !ok {
		t.Skip("the embedded brokers die together")
	}
	topic := testkafka.UniqueName(t)
	n := spread(b, topic)
	node := coordinator(t, b, topic)
	m := startMember(t, groupOptions(testkafka.Only(b, node), topic, topic))
	m.awaitClaims(n)
	s, assigns := m.generation()
	cluster.Kill(node)
	defer cluster.Restart(node)
	began := time.Now()
	require.Eventually(t, func() bool { return commitOne(t, s, topic, 0, 2, "") == nil }, 2*testkafka.Timeout, 50*time.Millisecond)
	t.Logf("commits were taken again after %v", time.Since(began))
	staysIn(t, m)
	_, now := m.generation()
	require.Equal(t, assigns, now, "the generation should go on")
}
