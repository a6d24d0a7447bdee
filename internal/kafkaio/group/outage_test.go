package group

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// staysIn checks that the member keeps its assignment for a few heartbeats.
func staysIn(t testing.TB, m *member) {
	t.Helper()
	s, n := m.generation()
	require.Never(t, func() bool { _, k := m.generation(); return k != n || m.held() == nil }, 2500*time.Millisecond, 20*time.Millisecond,
		"the generation should go on")
	now, _ := m.generation()
	require.Same(t, s, now)
}

func TestDeletedTopicCausesNoRebalance(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		kept, deleted := testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(kept, 2, nil)
		b.CreateTopic(deleted, 2, nil)
		o := groupOptions(b, kept, kept, deleted)
		o.MetadataRefresh = 200 * time.Millisecond
		m := startMember(t, o)
		m.awaitClaims(4)
		b.DeleteTopic(deleted)
		staysIn(t, m)
		s, _ := m.generation()
		require.NoError(t, commitOne(t, s, kept, 0, 1, ""))

		second := startMember(t, o)
		awaitOwners(t, 2, m, second)
		require.Empty(t, m.status().LastError)
	})
}

func TestRecreatedTopicIsAssignedAgainWithNewTopicID(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		o := groupOptions(b, topic, topic)
		o.MetadataRefresh = 200 * time.Millisecond
		m := startMember(t, o)
		m.awaitClaims(1)
		id := m.held()[connection.TopicPartition{Topic: topic, Partition: 0}].TopicID
		s, _ := m.generation()
		require.NoError(t, commitOne(t, s, topic, 0, 5, "of the first"))
		b.DeleteTopic(topic)
		require.Eventually(t, func() bool {
			states, err := m.group.client.handle.Topics(t.Context(), topic)
			return err == nil && states[topic].Err != nil
		}, testkafka.Timeout, 20*time.Millisecond)
		b.CreateTopic(topic, 1, nil)
		m.awaitAssign(2)
		claim := m.held()[connection.TopicPartition{Topic: topic, Partition: 0}]
		require.NotEqual(t, id, claim.TopicID)
		require.NotZero(t, claim.TopicID)
	})
}

func TestDisconnectDuringHeartbeatCausesNoRebalance(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 2)
	_, assigns := m.generation()
	dropped := make(chan struct{}, 10)
	for range 5 {
		b.ControlKey(int16(keyHeartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
			dropped <- struct{}{}
			return nil, errors.New("cut the connection"), true
		})
	}
	for range 5 {
		<-dropped
	}
	beats := watchKeys(b, keyHeartbeat)
	require.Eventually(t, func() bool { return beats.Hits() > 1 }, testkafka.Timeout, 10*time.Millisecond)
	_, now := m.generation()
	require.Equal(t, assigns, now)
	require.NoError(t, commitOne(t, s, topic, 0, 1, ""))
}

// blockedPair starts two members, and blocks the second one's Release until open is called. Meanwhile no
// rebalance can finish. The group is named after its topic.
func blockedPair(t *testing.T, b testkafka.Broker, change ...func(*recorder)) (first, second *member, o Options, open func()) {
	t.Helper()
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 4, nil)
	o = groupOptions(b, topic, topic)
	o.SessionTimeout, o.RebalanceTimeout, o.RebalanceDrain = longSession, 5*testkafka.Timeout, 2*testkafka.Timeout
	gate := make(chan struct{})
	first = startMember(t, o, change...)
	first.awaitClaims(4)
	second = startMember(t, o, func(r *recorder) {
		r.release = func(ctx context.Context, _ kafkaio.Session, _ []kafkaio.Claim) {
			select {
			case <-gate:
			case <-ctx.Done():
			}
		}
	})
	awaitOwners(t, 4, first, second)
	closed := false
	open = func() {
		if !closed {
			close(gate)
			closed = true
		}
	}
	t.Cleanup(open) // before the members are stopped
	return first, second, o, open
}

func TestOldGenerationCanCommitDuringRebalance(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		first, second, o, open := blockedPair(t, b)
		old, assigns := first.generation()
		var mine connection.TopicPartition
		for mine = range first.held() {
			break
		}
		third := startMember(t, o)
		require.Eventually(t, func() bool { return first.held() == nil && second.held() == nil }, testkafka.Timeout, 5*time.Millisecond)
		// The first member is waiting in its join, or is about to. Its old generation can commit throughout.
		for i := range int64(20) {
			require.NoError(t, commitOne(t, old, o.ID, mine.Partition, i, "old"))
		}
		open()
		awaitOwners(t, 4, first, second, third)
		_, now := first.generation()
		require.Equal(t, assigns+1, now)
		require.ErrorIs(t, commitOne(t, old, o.ID, mine.Partition, 99, ""), kafkaio.ErrFenced)
		require.Equal(t, "old", testkafka.Committed(t, b, o.ID, o.ID)[mine.Partition].Metadata)
	})
}

func TestStopDuringRebalanceIsQuick(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		released := make(chan error, 16)
		first, second, o, open := blockedPair(t, b, func(r *recorder) {
			r.release = func(_ context.Context, s kafkaio.Session, claims []kafkaio.Claim) {
				for _, c := range claims {
					released <- commitOne(r.t, s, c.Topic, c.Partition, 1, "the last")
				}
			}
		})
		held := len(first.held())
		for len(released) > 0 {
			require.NoError(t, <-released) // Drain the commit results from the second member's join.
		}
		third := startMember(t, o)
		require.Eventually(t, func() bool { return len(released) == held }, testkafka.Timeout, 5*time.Millisecond)

		testkafka.RequireReturns(t, third.stop) // The second member is still blocked in its handler's Release.
		require.NoError(t, third.err)
		testkafka.RequireReturns(t, first.stop)
		require.NoError(t, first.err)
		require.Len(t, released, 2*held, "what was done meanwhile is committed again before it leaves")
		for range 2 * held {
			require.NoError(t, <-released)
		}

		open()
		second.awaitClaims(4) // without waiting for the sessions of the members that left
	})
}

func TestStopDoesNotWaitForDeadBrokers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]func(t *testing.T, b *testkafka.FakeCluster, m *member){
		"closed": func(_ *testing.T, b *testkafka.FakeCluster, _ *member) { b.Close() },
		"closed for long": func(t *testing.T, b *testkafka.FakeCluster, m *member) {
			b.Close()
			require.Eventually(t, func() bool { return m.group.Status().LastError != "" }, testkafka.Timeout, 5*time.Millisecond)
		},
		"silent": func(t *testing.T, b *testkafka.FakeCluster, m *member) {
			silent := make(chan struct{}, 100)
			b.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
				b.KeepControl()
				select {
				case silent <- struct{}{}:
				default:
				}
				return nil, nil, true
			})
			<-silent
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t)
			m, _, _ := joinedMember(t, b, 2, func(o *Options) {
				o.SessionTimeout, o.RebalanceTimeout = longSession, longSession
			})
			m.group.leaveTimeout = defaultLeaveTimeout // No race: the member reads this field only when it stops.
			tc(t, b, m)
			testkafka.RequireReturns(t, m.stop)
			require.NoError(t, m.err)
		})
	}
}

func TestStopWaitsForSlowLeaveGroup(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, _, _ := joinedMember(t, b, 2)
	b.ControlKey(keyLeaveGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return nil, nil, true // no response
	})
	began := time.Now()
	testkafka.RequireReturns(t, m.stop)
	require.Greater(t, time.Since(began), 3*time.Second, "if the member gives up, its partitions wait for the session timeout")
}

func TestStopReturnsPromptlyIfBrokerWasNeverReached(t *testing.T) {
	o := groupOptions(testkafka.Addrs{"127.0.0.1:1"}, "g", "t")
	o.MetadataRefresh, o.SessionTimeout, o.RebalanceTimeout = longSession, longSession, longSession
	m := startMember(t, o)
	require.Eventually(t, func() bool { return m.group.Status().LastError != "" }, testkafka.Timeout, 5*time.Millisecond)
	testkafka.RequireReturns(t, m.stop)
	require.NoError(t, m.err)
}

func TestFailedOffsetFetchIsRetried(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 2, nil)
	stable := func(r kmsg.Request) bool { return r.(*kmsg.OffsetFetchRequest).RequireStable }
	var faults []*kfake.FaultHandle
	for _, err := range unstable {
		faults = append(faults, b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetFetch}, Group: topic, Err: err, Count: 2, When: stable}))
	}
	m := startMember(t, groupOptions(b, topic, topic))
	m.awaitClaims(2)
	for i, f := range faults {
		require.Positive(t, f.Hits(), unstable[i])
	}
	require.Equal(t, []string{"quiesce", "assign"}, m.history(), "no other join was needed")
}

func TestFencedMemberRejoins(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 2, nil)
	o := groupOptions(b, topic, topic)
	o.SessionTimeout = 1500 * time.Millisecond
	net := &testkafka.FrozenDialer{}
	o.Dialer = net
	m := startMember(t, o)
	m.awaitClaims(2)
	old, _ := m.generation()

	net.Freeze()
	second := startMember(t, groupOptions(b, topic, topic))
	second.awaitClaims(2)
	net.Thaw()
	require.Eventually(t, func() bool { return errors.Is(commitOne(t, old, topic, 0, 1, ""), kafkaio.ErrFenced) }, testkafka.Timeout, 50*time.Millisecond)
	awaitOwners(t, 2, m, second)
	require.NoError(t, m.err)
}

func TestMemberCanCommitAfterAnotherMemberCrashes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 4, nil)
		o := groupOptions(b, topic, topic)
		survivor := startMember(t, o)
		survivor.awaitClaims(4)
		crashed := o
		crashed.ClientID, crashed.SessionTimeout = "crashed", 12*time.Second
		network := &testkafka.FrozenDialer{}
		crashed.Dialer = network
		dead := startMember(t, crashed)
		awaitOwners(t, 4, survivor, dead)
		old, assigns := survivor.generation()
		var mine connection.TopicPartition
		for mine = range survivor.held() {
			break
		}
		network.Freeze()
		t.Cleanup(network.Thaw)

		replacement := startMember(t, o)
		admin := testkafka.Admin(t, b)
		commits := 0 // accepted while the survivor waits in its join
		require.Eventually(t, func() bool {
			joining := survivor.held() == nil
			if err := commitOne(t, old, topic, mine.Partition, int64(commits), ""); err != nil {
				require.ErrorIs(t, err, kafkaio.ErrFenced)
				groups, err := admin.DescribeGroups(t.Context(), o.ID)
				require.NoError(t, err)
				for _, m := range groups[o.ID].Members {
					require.NotContains(t, m.ClientID, crashed.ClientID, "fenced before the crashed member was removed")
				}
			} else if joining {
				commits++
			}
			_, n := survivor.generation()
			return n > assigns
		}, testkafka.Timeout, 20*time.Millisecond)
		awaitOwners(t, 4, survivor, replacement)
		require.Greater(t, commits, 20, "the group should have waited for the dead one's session")
	})
}
