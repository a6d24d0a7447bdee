package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/IBM/sarama"
)

// divideTopics divides each topic evenly among the members that have the same topics. sarama's plan evens out only their totals,
// and still decides which partitions they have together.
func divideTopics(plan sarama.BalanceStrategyPlan, members map[string]sarama.ConsumerGroupMemberMetadata, previous previousOwners) {
	alike := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(members)) {
		key := strings.Join(slices.Sorted(slices.Values(members[id].Topics)), " ")
		alike[key] = append(alike[key], id)
	}
	for _, ids := range alike {
		divide(plan, ids, previous)
	}
}

// divide reassigns the partitions that the members have in plan, so that their counts of each topic, and their totals, differ by
// at most one. It starts from the previous owners, because sarama's moves ignore topics.
func divide(plan sarama.BalanceStrategyPlan, ids []string, previous previousOwners) {
	pool := map[string][]int32{}
	for _, id := range ids {
		for topic, partitions := range plan[id] {
			pool[topic] = append(pool[topic], partitions...)
		}
		plan[id] = map[string][]int32{}
	}
	topics := slices.Sorted(maps.Keys(pool))
	totals := map[string]int{}
	give := func(id, topic string, partition int32) {
		plan.Add(id, topic, partition)
		totals[id]++
	}
	// move takes the partition that was given last, so a member passes on what it has received before what it had.
	move := func(from, to, topic string) {
		held := plan[from][topic]
		give(to, topic, held[len(held)-1])
		plan[from][topic] = held[:len(held)-1]
		totals[from]--
		if len(held) == 1 {
			delete(plan[from], topic)
		}
	}
	byTotal := func(a, b string) int { return cmp.Compare(totals[a], totals[b]) }

	free := map[string][]int32{}
	for _, topic := range topics {
		for _, partition := range slices.Sorted(slices.Values(pool[topic])) {
			if owner := previous.of(topic, partition); slices.Contains(ids, owner) {
				give(owner, topic, partition)
			} else {
				free[topic] = append(free[topic], partition)
			}
		}
	}
	for _, topic := range topics {
		surplus := func(a, b string) int { return len(plan[a][topic]) - len(plan[b][topic]) }
		byCount := func(a, b string) int { return cmp.Or(surplus(a, b), byTotal(a, b)) }
		for _, partition := range free[topic] {
			give(slices.MinFunc(ids, byCount), topic, partition)
		}
		for from, to := extremes(ids, byCount); surplus(from, to) > 1; from, to = extremes(ids, byCount) {
			move(from, to, topic)
		}
	}
	// A member with a higher total has one more of some topic. Moving that partition keeps the topic even.
	for from, to := extremes(ids, byTotal); totals[from]-totals[to] > 1; from, to = extremes(ids, byTotal) {
		movable := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return len(plan[from][topic]) <= len(plan[to][topic]) })
		received := slices.IndexFunc(movable, func(topic string) bool {
			held := plan[from][topic]
			return previous.of(topic, held[len(held)-1]) != from
		})
		move(from, to, movable[max(received, 0)])
	}
}

func extremes(ids []string, compare func(a, b string) int) (most, least string) {
	return slices.MaxFunc(ids, compare), slices.MinFunc(ids, compare)
}
