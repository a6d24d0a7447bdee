package group

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// network is a member's dialer, which a test can cut.
type network struct {
	mu    sync.Mutex
	conns []net.Conn
	down  bool
}

func (n *network) Dial(kind, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil, errors.New("the network is cut")
	}
	conn, err := new(net.Dialer).DialContext(context.Background(), kind, address)
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *network) setDown(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
	for _, conn := range n.conns {
		_ = conn.Close()
	}
}

func TestMemberKeepsItsPartitionWhileARebalanceWaitsForADeadPeer(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 2, nil)
		o := groupOptions(b, topic, topic)
		o.SessionTimeout = longSession
		o.RebalanceTimeout = 5 * longSession
		var sawPeer, released atomic.Bool
		o.Variant = func(metadata string, n int) string {
			if strings.HasPrefix(metadata, "peer") {
				sawPeer.Store(true)
			}
			return padded(metadata, n)
		}
		survivor := startMember(t, o, func(r *recorder) {
			r.release = func(context.Context, kafkaio.Session, []kafkaio.Claim) { released.Store(true) }
		})
		survivor.awaitClaims(2)

		o.Variant = padded
		replacement := o
		peerNetwork := &network{}
		o.Dialer = peerNetwork
		peer := startMember(t, o)
		awaitOwners(t, 2, survivor, peer)
		commitHeld(t, survivor, 0, "survivor")
		for next := int64(0); !sawPeer.Load(); next++ {
			commitHeld(t, peer, next, "peer")
		}

		peerNetwork.setDown(true)
		defer peerNetwork.setDown(false) // so that it stops at once
		released.Store(false)
		newcomer := startMember(t, replacement)
		view := survivor.group.view
		require.Eventually(t, func() bool {
			group, err := view.describe(t.Context())
			return err == nil && group.State == statePreparing
		}, testkafka.Timeout, 5*time.Millisecond)
		require.Never(t, released.Load, 2*heartbeatEvery, 20*time.Millisecond)
		commitHeld(t, survivor, 1, "survivor")

		removed, err := view.remove(t.Context(), peer.status().Member) // as at the end of its session
		require.NoError(t, err)
		require.True(t, removed)
		awaitOwners(t, 2, survivor, newcomer)
		for _, claims := range []map[connection.TopicPartition]kafkaio.Claim{survivor.held(), newcomer.held()} {
			for _, c := range claims {
				require.Contains(t, []string{"survivor", "peer"}, c.Metadata, "a handler gets variant 0")
			}
		}
	})
}

func TestBrokerKeepsEveryVariantOfAPlaceholder(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		at := connection.TopicPartition{Topic: testkafka.UniqueName(t)}
		b.CreateTopic(at.Topic, 1, nil)
		o := groupOptions(b, at.Topic, at.Topic)
		o.Variant = offset.Variant
		m := startMember(t, o)
		m.awaitClaims(1)
		session, _ := m.generation()
		s := newSigner(session, offset.Variant)
		s.start(time.Hour)
		defer s.stop()

		seen := map[connection.Committed]bool{}
		for range variants {
			require.NoError(t, commitOne(t, s, at.Topic, 0, 0, offset.Candidate))
			found, err := m.group.view.commits(t.Context(), []connection.TopicPartition{at})
			require.NoError(t, err)
			require.Equal(t, offset.Candidate, found[at].Metadata)
			require.False(t, found[at].Epoch.Known())
			seen[found[at]] = true
		}
		require.Len(t, seen, variants)
	})
}

func TestBrokerThatStoresNoCommitEpochsCausesNoEviction(t *testing.T) {
	if testing.Short() {
		t.Skip("a member evicts only after ten seconds")
	}
	t.Parallel()
	const partitions = 40
	b := testkafka.Fake(t)
	b.Proxy(0).Play(&testkafka.Service{DropsCommitEpochs: true})
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, partitions, nil)
	o := groupOptions(b, topic, topic)
	o.Variant = padded
	o.FastFailover = true
	members := []*member{startMember(t, o), startMember(t, o)}
	awaitOwners(t, partitions, members...)
	for _, m := range members {
		s, _ := m.generation()
		metadata := "the only partition that has had a record"
		for p := range m.held() {
			require.NoError(t, commitOne(t, s, topic, p.Partition, 0, metadata))
			metadata = offset.Candidate
		}
	}
	leaves := watchKeys(b, keyLeaveGroup)
	require.Never(t, func() bool { return leaves.Hits() > 0 }, steadyFor+2*EvictedAfter, pollFast)
}

func commitHeld(t *testing.T, m *member, next int64, metadata string) {
	t.Helper()
	s, _ := m.generation()
	for p := range m.held() {
		require.NoError(t, commitOne(t, s, p.Topic, p.Partition, next, metadata))
	}
}
