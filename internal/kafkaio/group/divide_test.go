package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// plannedGroup is a group without a broker, whose members carry their user data from one generation to the next.
type plannedGroup struct {
	t          *testing.T
	ours, old  sarama.BalanceStrategy // the leader's assignor: this version's, or that of 1.1.0
	topics     map[string][]int32
	members    map[string]sarama.ConsumerGroupMemberMetadata
	generation int32
	plan       sarama.BalanceStrategyPlan
	owners     map[connection.TopicPartition]string
}

func newPlannedGroup(t *testing.T, sizes ...int) *plannedGroup {
	client := &saramaClient{onNewGeneration: func() {}}
	g := &plannedGroup{
		t:       t,
		ours:    &strategy{BalanceStrategy: sarama.NewBalanceStrategySticky(), client: client, divideTopics: true},
		old:     sarama.NewBalanceStrategySticky(),
		topics:  map[string][]int32{},
		members: map[string]sarama.ConsumerGroupMemberMetadata{},
	}
	for i, n := range sizes {
		g.grow(fmt.Sprint("t", i), n)
	}
	return g
}

func (g *plannedGroup) grow(topic string, n int) {
	for range n {
		g.topics[topic] = append(g.topics[topic], int32(len(g.topics[topic])))
	}
}

func (g *plannedGroup) names() []string { return slices.Sorted(maps.Keys(g.topics)) }

// join adds members that subscribe to all topics and have no user data.
func (g *plannedGroup) join(ids ...string) {
	for _, id := range ids {
		g.members[id] = sarama.ConsumerGroupMemberMetadata{Topics: g.names()}
	}
}

func (g *plannedGroup) subscribe(id string, topics []string) {
	g.members[id] = sarama.ConsumerGroupMemberMetadata{Topics: topics, UserData: g.members[id].UserData}
}

// remember makes a member report an assignment when it next joins.
func (g *plannedGroup) remember(id string, topics map[string][]int32, generation int32) {
	data, err := g.old.AssignmentData(id, topics, generation)
	require.NoError(g.t, err)
	if len(topics) == 0 {
		data = excusedNote.addTo(data)
	}
	data = announcement(announcePrefix + "version=1").addTo(data)
	g.members[id] = sarama.ConsumerGroupMemberMetadata{Topics: g.members[id].Topics, UserData: data}
}

// rebalance requires that every partition gets one owner that subscribes to it. It returns how many partitions were taken from
// members that are still in the group.
func (g *plannedGroup) rebalance(leader sarama.BalanceStrategy) (moves int) {
	g.t.Helper()
	subscribed := map[string][]int32{}
	for _, m := range g.members {
		for _, topic := range m.Topics {
			subscribed[topic] = slices.Clone(g.topics[topic])
		}
	}
	plan, err := leader.Plan(maps.Clone(g.members), subscribed)
	require.NoError(g.t, err)
	require.Len(g.t, plan, len(g.members), "a standby that is not in the plan gets no user data")
	g.generation++
	owners := map[connection.TopicPartition]string{}
	assigned := map[string][]int32{}
	for id, topics := range plan {
		for topic, partitions := range topics {
			require.True(g.t, slices.Contains(g.members[id].Topics, topic), "%s does not subscribe to %s", id, topic)
			require.NotEmpty(g.t, partitions, "a standby must have no topics")
			assigned[topic] = append(assigned[topic], partitions...)
			for _, p := range partitions {
				owners[connection.TopicPartition{Topic: topic, Partition: p}] = id
			}
		}
		g.remember(id, topics, g.generation)
	}
	for topic, partitions := range subscribed {
		require.Equal(g.t, partitions, slices.Sorted(slices.Values(assigned[topic])), topic)
	}
	for p, id := range g.owners {
		if _, stays := g.members[id]; stays && owners[p] != id {
			moves++
		}
	}
	g.plan = plan
	g.owners = owners
	return moves
}

// counts returns how many partitions of the topics each of the members holds.
func (g *plannedGroup) counts(ids []string, topics ...string) []int {
	counts := make([]int, len(ids))
	for i, id := range ids {
		for _, topic := range topics {
			counts[i] += len(g.plan[id][topic])
		}
	}
	return counts
}

// unevenness returns the sum of the squares of the members' totals.
func (g *plannedGroup) unevenness() (sum int) {
	for _, total := range g.counts(slices.Collect(maps.Keys(g.members)), g.names()...) {
		sum += total * total
	}
	return sum
}

func (g *plannedGroup) requireBalanced() {
	g.t.Helper()
	alike := map[string][]string{}
	for id, m := range g.members {
		key := strings.Join(m.Topics, " ")
		alike[key] = append(alike[key], id)
	}
	for _, ids := range alike {
		for _, topic := range g.names() {
			counts := g.counts(ids, topic)
			require.LessOrEqual(g.t, slices.Max(counts)-slices.Min(counts), 1, "%s: %v", topic, counts)
		}
		totals := g.counts(ids, g.names()...)
		require.LessOrEqual(g.t, slices.Max(totals)-slices.Min(totals), 1, "totals: %v", totals)
	}
}

func TestEachTopicIsDivided(t *testing.T) {
	for name, held := range map[string]sarama.BalanceStrategyPlan{
		"12 and 12 on three": {
			"a": {"t0": {0, 1, 2, 3, 4, 5, 6}, "t1": {0}},
			"b": {"t0": {7}, "t1": {1, 2, 3, 4, 5, 6, 7}},
			"c": {"t0": {8, 9, 10, 11}, "t1": {8, 9, 10, 11}},
		},
		"4 and 4 on two": {"a": {"t0": {0, 1, 2}, "t1": {0}}, "b": {"t0": {3}, "t1": {1, 2, 3}}},
	} {
		t.Run(name, func(t *testing.T) {
			size := len(held) * (len(held["a"]["t0"]) + len(held["a"]["t1"])) / 2
			g := newPlannedGroup(t, size, size)
			for id, topics := range held {
				g.join(id)
				g.remember(id, topics, 0)
			}
			g.rebalance(g.old)
			undivided := &strategy{BalanceStrategy: g.old, client: &saramaClient{onNewGeneration: func() {}}}
			require.Zero(t, g.rebalance(undivided), "a group without DivideTopics")

			surplus := len(held["a"]["t0"]) - size/len(held)
			require.Equal(t, 2*surplus, g.rebalance(g.ours))
			g.requireBalanced()
		})
	}
}

func TestScalingMovesOnlyThePartitionsOfTheMemberThatJoinsOrLeaves(t *testing.T) {
	for _, size := range []int{1, 3, 4, 6, 12, 50} {
		g := newPlannedGroup(t, size, size)
		g.join("m0")
		g.rebalance(g.ours)
		for i := 1; i < 8; i++ {
			id := fmt.Sprint("m", i)
			g.join(id)
			moves := g.rebalance(g.ours)
			g.requireBalanced()
			require.Equal(t, g.counts([]string{id}, g.names()...)[0], moves, "%d partitions, %s joins", size, id)
		}
		for i := range 7 {
			delete(g.members, fmt.Sprint("m", i))
			require.Zero(t, g.rebalance(g.ours), "%d partitions, m%d leaves", size, i)
			g.requireBalanced()
		}
	}
}

// change makes a random change to the group. With mixed, members may subscribe to different topics.
func (g *plannedGroup) change(r *rand.Rand, mixed bool) {
	ids := slices.Sorted(maps.Keys(g.members))
	id := ids[r.IntN(len(ids))]
	switch r.IntN(7) {
	case 0, 1:
		g.join(fmt.Sprint("m", r.IntN(9))) // or restarts
	case 2:
		if len(ids) > 1 {
			delete(g.members, id)
		}
	case 3:
		g.grow(g.names()[r.IntN(len(g.topics))], 1+r.IntN(4))
	case 4:
		topic := fmt.Sprint("t", len(g.topics))
		g.grow(topic, 1+r.IntN(6))
		for _, id := range ids {
			g.subscribe(id, slices.Sorted(slices.Values(append([]string{topic}, g.members[id].Topics...))))
		}
	case 5: // The member reports another's partitions, and one that does not exist, of this generation or an earlier one.
		stale := map[string][]int32{"deleted": {0}}
		for topic, partitions := range g.plan[ids[r.IntN(len(ids))]] {
			if slices.Contains(g.members[id].Topics, topic) { // The old leader fails otherwise.
				stale[topic] = append([]int32{999}, partitions...)
			}
		}
		g.remember(id, stale, g.generation-r.Int32N(3))
	case 6:
		if mixed {
			g.subscribe(id, g.names()[:1+r.IntN(min(2, len(g.topics)))])
		}
	}
}

func TestOldAndNewLeadersAlternate(t *testing.T) {
	for seed := range testseed.Range(t, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			mixed := seed%2 == 1
			g := newPlannedGroup(t, 1+r.IntN(12), 1+r.IntN(12))
			g.join("m0")
			for range 25 {
				g.change(r, mixed)
				if r.IntN(2) == 0 {
					g.rebalance(g.old)
					continue
				}
				g.rebalance(g.ours)
				g.requireBalanced()
				// Between different subscriptions, sarama may find that a division lets it even out the totals further.
				for before := g.unevenness(); g.rebalance(g.old) > 0; before = g.unevenness() {
					require.True(t, mixed, "the old leader changed a balanced assignment")
					g.rebalance(g.ours)
					g.requireBalanced()
					require.Less(t, g.unevenness(), before, "the leaders could undo each other's plans forever")
				}
				require.Zero(t, g.rebalance(g.ours), "a balanced assignment changed")
			}
		})
	}
}

func TestMembersKeepWhatTheyCan(t *testing.T) {
	for seed := range testseed.Range(t, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 3))
			g := newPlannedGroup(t)
			for i := range 1 + r.IntN(6) {
				g.grow(fmt.Sprint("t", i), 1+r.IntN(16))
			}
			size := 2 + r.IntN(7)
			for i := range size {
				g.join(fmt.Sprint("m", i))
			}
			g.rebalance(g.ours)

			delete(g.members, "m0")
			g.join("restarted")
			require.Zero(t, g.rebalance(g.ours), "a restart")

			g.join("new")
			require.LessOrEqual(t, g.rebalance(g.ours), len(g.owners)/(size+1)+len(g.topics), "a join")
			g.requireBalanced()

			delete(g.members, "m1")
			require.Less(t, g.rebalance(g.ours), len(g.topics), "a stop")
			g.requireBalanced()
		})
	}
}

func TestDifferentSubscriptionsShareAsSaramaPlans(t *testing.T) {
	g := newPlannedGroup(t, 6, 6)
	g.join("a", "b")
	g.subscribe("c", []string{"t0"})
	g.remember("a", map[string][]int32{"t0": {0, 1}, "t1": {0, 1}}, 0)
	g.remember("b", map[string][]int32{"t1": {2, 3, 4, 5}}, 0)
	g.remember("c", map[string][]int32{"t0": {2, 3, 4, 5}}, 0)
	g.rebalance(g.old)
	require.Equal(t, 2, g.rebalance(g.ours))
	g.requireBalanced()
	require.ElementsMatch(t, []int32{2, 3, 4, 5}, g.plan["c"]["t0"])
}

func TestLatestGenerationKeepsADisputedPartition(t *testing.T) {
	g := newPlannedGroup(t, 2)
	g.join("a", "b")
	g.remember("a", map[string][]int32{"t0": {0, 1}}, 1)
	g.remember("b", map[string][]int32{"t0": {0}}, 2)
	g.rebalance(g.ours)
	require.Equal(t, sarama.BalanceStrategyPlan{"a": {"t0": {1}}, "b": {"t0": {0}}}, g.plan)
}

// sarama alone returns partitions to a member that missed a generation, even if it has dropped their topic since.
func TestStaleMemberGetsNoTopicThatItHasDropped(t *testing.T) {
	g := newPlannedGroup(t, 6, 1)
	g.subscribe("a", []string{"t0"})
	g.subscribe("b", []string{"t0"})
	g.subscribe("stale", []string{"t1"})
	g.remember("a", map[string][]int32{"t0": g.topics["t0"]}, 2)
	g.remember("stale", map[string][]int32{"t0": g.topics["t0"]}, 1)
	g.rebalance(g.ours)
	g.requireBalanced()
}

func TestTruncatedUserDataDoesNotFailTheAssignment(t *testing.T) {
	g := newPlannedGroup(t, 2, 2)
	g.join("a", "b")
	g.rebalance(g.ours)
	data := g.members["a"].UserData
	for n := range data {
		g.members["a"] = sarama.ConsumerGroupMemberMetadata{Topics: g.names(), UserData: data[:n]}
		require.Zero(t, g.rebalance(g.ours))
	}
}

func TestLargeGroupIsPlannedQuickly(t *testing.T) {
	if testing.Short() {
		t.Skip("measures time, which the race detector multiplies")
	}
	for name, sizes := range map[string][]int{"1000 partitions": {500, 500}, "500 topics": slices.Repeat([]int{1, 3}, 250)} {
		t.Run(name, func(t *testing.T) {
			g := newPlannedGroup(t, sizes...)
			g.join("first")
			g.rebalance(g.ours)
			for i := range 20 {
				g.join(fmt.Sprint("m", i))
			}
			start := time.Now()
			g.rebalance(g.ours)
			require.Less(t, time.Since(start), testkafka.Timeout/2)
			g.requireBalanced()
		})
	}
}
