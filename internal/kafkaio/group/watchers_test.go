package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// startSidecars runs a group with fast failover whose first members own a partition, and returns once they may evict.
func (g *simGroup) startSidecars(owners, size int) (all []*simMember) {
	subscriptions := map[string]sarama.ConsumerGroupMemberMetadata{}
	plan := sarama.BalanceStrategyPlan{}
	for i := range size {
		m := &simMember{g: g, id: fmt.Sprintf("%03d", i), announced: mayEvict, fast: true, standby: i >= owners}
		m.partition = connection.TopicPartition{Topic: simTopic, Partition: int32(i)}
		if !m.standby {
			m.metadata = m.id
			plan.Add(m.id, simTopic, int32(i))
		}
		g.members[m.id] = m.description()
		subscription, err := g.members[m.id].GetMemberMetadata()
		require.NoError(g.t, err)
		subscriptions[m.id] = *subscription
		all = append(all, m)
	}
	excused := excusedStandbys(subscriptions, plan)
	for _, m := range all {
		m.excused = excused[m.id]
		m.run()
	}
	pass(steadyFor + time.Second)
	return all
}

func TestOnlyOwnersAndTwoStandbysReadTheGroup(t *testing.T) {
	const owners, seconds = 3, 10
	for _, size := range []int{30, 300} {
		simulate(t, fmt.Sprint(size), func(g *simGroup) {
			all := g.startSidecars(owners, size)
			g.change(func() { g.reads = simReads{} })
			requireWaiting(g.t, seconds*time.Second, all...)
			g.change(func() {
				require.Equal(g.t, simReads{descriptions: owners + 2*seconds, commits: (owners + 2) * 5 * seconds}, g.reads)
				for _, m := range all[owners:] {
					require.Zero(g.t, m.calls, "a standby wakes its committer")
				}
			})
		})
	}
}

func TestOnlyOwnerIsEvictedInTimeAmongManyStandbys(t *testing.T) {
	for name, dead := range map[string][]int{"alone": {0}, "with the first watcher": {0, 1}, "with the second watcher": {0, 2}} {
		simulate(t, name, func(g *simGroup) {
			all := g.startSidecars(1, 30)
			for _, i := range dead {
				all[i].die()
			}
			requireJoinedWithin(g.t, EvictedAfter+2*pollFast, all...)
			require.Len(g.t, g.removed(), 1)
			require.GreaterOrEqual(g.t, g.removed()[all[0].id].Sub(all[0].storedAt), EvictedAfter)
		})
	}
}

func TestPeerThatDiesSoonAfterARestartInPlaceIsEvicted(t *testing.T) {
	for _, size := range []int{2, 3, 30} {
		simulate(t, fmt.Sprint(size), func(g *simGroup) {
			first := g.startSidecars(2, size)[0]
			first.die()
			next := &simMember{g: g, id: "next", partition: first.partition, metadata: "next", announced: mayEvict, fast: true}
			g.change(func() {
				delete(g.members, first.id)
				g.members[next.id] = next.description()
			})
			next.run()
			pass(describeEvery + signEvery + pollFast)
			next.die()
			pass(EvictedAfter + 2*pollFast)
			require.Contains(g.t, g.removed(), next.id)
		})
	}
}

func TestMemberThatHasJustBeenRemovedEvictsNobody(t *testing.T) {
	for phase := range 5 {
		simulate(t, fmt.Sprint(phase), func(g *simGroup) {
			all := g.startSidecars(1, 2)
			pass(time.Duration(phase) * signEvery)
			all[0].die()
			pass(time.Until(all[0].storedAt.Add(EvictedAfter - time.Millisecond)))
			g.change(func() { delete(g.members, all[1].id) })
			pass(EvictedAfter)
			require.Empty(g.t, g.removed())
		})
	}
}

func TestStandbyIsExcusedOnlyForOthersThatCanWatchInItsPlace(t *testing.T) {
	members := map[string]sarama.ConsumerGroupMemberMetadata{}
	add := func(topic, announced string, ids ...string) {
		pairs, err := newAnnouncement(map[string]string{failoverKey: announced})
		require.NoError(t, err)
		for _, id := range ids {
			members[id] = sarama.ConsumerGroupMemberMetadata{Topics: []string{topic}, UserData: pairs.addTo(nil)}
		}
	}
	add("orders", "", "a1", "a2", "a3")
	add("orders", mayAwait, "b1", "b2")
	add("mail", mayEvict, "c1", "c2")
	add("orders", mayEvict, "d1", "d2", "d3", "d4")
	require.Equal(t, map[string]bool{"d4": true}, excusedStandbys(members, sarama.BalanceStrategyPlan{"d1": {"orders": {0}}}))
}

func TestLeaderExcusesStandbysAnewInEachGeneration(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		o := groupOptions(b, topic, topic)
		o.Variant = padded
		o.FastFailover = true
		var all []*member
		excused := func() (n int) {
			for _, m := range all {
				m.group.handlerMu.Lock()
				if m.group.active && m.group.failover.excused {
					n++
				}
				m.group.handlerMu.Unlock()
			}
			return n
		}
		for want := 1; want <= 2; want++ {
			for len(all) < 1+standbyWatchers+want {
				all = append(all, startMember(t, o))
			}
			require.Eventually(t, func() bool { return excused() == want }, testkafka.Timeout, 5*time.Millisecond)
		}
	})
}
