package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// Members with different sources join and leave, and each keeps its user data from one generation to the next.
func TestEverySubscribedPartitionGetsOneOwner(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	assignor := testClient(t, testkafka.Addrs{"127.0.0.1:1"}).strategy
	for range 50 {
		all := map[string][]int32{}
		for i := range 2 + r.IntN(4) {
			all[fmt.Sprint("t", i)] = []int32{0, 1, 2, 3, 4, 5, 6}[:1+r.IntN(7)]
		}
		members := map[string]sarama.ConsumerGroupMemberMetadata{}
		for generation := range int32(10) {
			id := fmt.Sprint("m", r.IntN(6))
			delete(members, id)
			if topics := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(string) bool { return r.IntN(2) == 0 }); len(topics) > 0 {
				members[id] = sarama.ConsumerGroupMemberMetadata{Topics: topics}
			}
			subscribed := map[string][]int32{}
			for _, m := range members {
				for _, topic := range m.Topics {
					subscribed[topic] = all[topic]
				}
			}
			plan, err := assignor.Plan(members, maps.Clone(subscribed))
			require.NoError(t, err)
			assigned := map[string][]int32{}
			for id, topics := range plan {
				m := members[id]
				for topic, partitions := range topics {
					require.Contains(t, m.Topics, topic)
					assigned[topic] = slices.Sorted(slices.Values(append(assigned[topic], partitions...)))
				}
				m.UserData, err = assignor.AssignmentData(id, topics, generation)
				require.NoError(t, err)
				members[id] = m
			}
			require.Equal(t, subscribed, assigned)
		}
	}
}

func TestLeaderAssignsAnnouncedPartitionsOfTopicsThatItDoesNotWatch(t *testing.T) {
	subscribe := func(counts map[string]int) (subscription, sarama.ConsumerGroupMemberMetadata) {
		view := subscription{}
		for topic, n := range counts {
			view[topic] = connection.TopicState{Partitions: make([]int32, n)}
		}
		g := &Group{client: &saramaClient{strategy: &strategy{}}}
		require.NoError(t, g.announce(view))
		data, err := g.client.strategy.SubscriptionUserData(view.topics())
		require.NoError(t, err)
		return view, sarama.ConsumerGroupMemberMetadata{Topics: view.topics(), UserData: data}
	}
	own, leader := subscribe(map[string]int{"deleted": 2})
	_, follower := subscribe(map[string]int{"deleted": 2, "hidden": 3, "grown": 2, "grown-since": 1})
	assignor := testClient(t, testkafka.Addrs{"127.0.0.1:1"}).strategy
	assignor.subscribed = own
	plan, err := assignor.Plan(
		map[string]sarama.ConsumerGroupMemberMetadata{"leader": leader, "follower": follower},
		map[string][]int32{"deleted": nil, "hidden": nil, "grown": {0}, "grown-since": {0, 1}})
	require.NoError(t, err)
	for _, partitions := range plan["follower"] {
		slices.Sort(partitions)
	}
	require.Empty(t, plan["leader"])
	require.Equal(t, map[string][]int32{"hidden": {0, 1, 2}, "grown": {0, 1}, "grown-since": {0, 1}}, plan["follower"])
}
