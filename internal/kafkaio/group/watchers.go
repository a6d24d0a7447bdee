package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/IBM/sarama"
)

const (
	// standbyWatchers is how many members without partitions watch the others. One may die along with the only working member.
	standbyWatchers = 2

	// The group leader adds excusedNote to the user data of a standby's assignment, in the format of an announcement, to say that
	// it need not watch. If each standby found that out itself, all would have to describe the group at every rebalance.
	excusedKey               = "group.excused"
	excusedNote announcement = announcePrefix + excusedKey + "=1"
)

// excusedStandbys returns the members without partitions that need not watch their peers, because enough others with the same
// topics and the same failover setting do.
func excusedStandbys(members map[string]sarama.ConsumerGroupMemberMetadata, plan sarama.BalanceStrategyPlan) map[string]bool {
	type kind struct{ announced, topics string }
	standbys := map[kind]int{}
	excused := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(members)) {
		k := kind{parsePairs(members[id].UserData)[failoverKey], strings.Join(members[id].Topics, " ")}
		if len(plan[id]) > 0 || k.announced == "" {
			continue
		}
		standbys[k]++
		if standbys[k] > standbyWatchers {
			excused[id] = true
		}
	}
	return excused
}

// AssignmentData implements sarama.BalanceStrategy. It runs on the group leader, after Plan.
func (s *strategy) AssignmentData(member string, topics map[string][]int32, generation int32) ([]byte, error) {
	data, err := s.BalanceStrategy.AssignmentData(member, topics, generation)
	if err == nil && s.excused[member] {
		data = excusedNote.addTo(data)
	}
	return data, err
}

// isExcused reports whether the current assignment excuses this member from watching.
func (s *strategy) isExcused() bool { return parsePairs(s.assigned)[excusedKey] != "" }
