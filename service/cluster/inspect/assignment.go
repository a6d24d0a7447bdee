package inspect

import (
	"cmp"
	"context"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/setup"
)

// Assignment holds the members of the scheduler's consumer group and every source partition, as Kafka describes them.
type Assignment struct {
	State      string // the group's state as Kafka names it, such as Stable
	Members    []Member
	Partitions []Partition // sorted by topic and number
}

// Member is a member of the scheduler's consumer group.
type Member struct {
	ID, InstanceID, Host string
	Partitions           int
	// Known is true if the fields Upgraded and Differs are valid. They come from the member's subscription metadata, which
	// DescribeGroups omits during a rebalance.
	Known    bool
	Upgraded bool     // see preflight.Subscription
	Differs  []string // the configuration keys in which the member differs from this process
}

// Partition is a source partition.
type Partition struct {
	Topic     string
	Number    int32
	Owner     string       // the owner's Member.ID; empty if there is no owner, or during a rebalance
	Committed int64        // the committed offset; -1: no commit
	End       int64        // the log end offset; -1: not known
	Hold      *offset.Hold // the records that wait for "scheduler offsets accept"; may be nil
	Problem   string       // the error from reading End, if any
}

// ReadAssignment reads the group and the offsets of all sources. It reads no records.
func ReadAssignment(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config) (Assignment, error) {
	topics, err := SourceTopics(ctx, admin, c, nil)
	if err != nil {
		return Assignment{}, err
	}
	group, err := admin.DescribeGroup(ctx, c.Group.ID)
	if err != nil {
		return Assignment{}, err
	}
	topics = slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return t.Partitions == 0 })
	committed, err := admin.LastCommitted(ctx, c.Group.ID, TopicNames(topics)...)
	if err != nil {
		return Assignment{}, err
	}
	// Give the offset lookup a shorter deadline, so that a hanging partition leader does not fail the whole call.
	limited, cancel := searchContext(ctx)
	defer cancel()
	bounds, why, err := admin.AllBounds(limited, TopicNames(topics)...)
	members, owners := membersOf(group, setup.AnnouncedRules(setup.Announcement(c)))
	all := Assignment{State: group.State, Members: members}
	for _, t := range topics {
		for number := range int32(t.Partitions) {
			p := Partition{Topic: t.Name, Number: number, Owner: owners[t.Name][number], Committed: -1, End: -1}
			if b, ok := bounds[t.Name][number]; ok {
				p.End = b.End
			} else {
				p.Problem = ErrText(cmp.Or(why[t.Name], err))
			}
			if commit, ok := committed[t.Name][number]; ok {
				p.Committed = commit.Offset
				if set, err := offset.Decode(commit.Metadata, t.ID, commit.Offset); err == nil && set.Hold != nil && !set.Hold.Decided {
					p.Hold = set.Hold
				}
			}
			all.Partitions = append(all.Partitions, p)
		}
	}
	return all, nil
}

func membersOf(group kafkaadmin.GroupState, rules map[string]string) (members []Member, owners map[string]map[int32]string) {
	owners = map[string]map[int32]string{}
	for _, m := range group.Members {
		member := Member{ID: m.ID, InstanceID: m.InstanceID, Host: m.Host}
		if s := m.Subscription; s != nil {
			member.Known = true
			member.Upgraded = setup.Upgraded(s.Announced)
			for key, digest := range setup.AnnouncedRules(s.Announced) {
				if ours, ok := rules[key]; ok && ours != digest {
					member.Differs = append(member.Differs, key)
				}
			}
			slices.Sort(member.Differs)
			for topic, numbers := range s.Assigned {
				if owners[topic] == nil {
					owners[topic] = map[int32]string{}
				}
				for _, number := range numbers {
					owners[topic][number] = m.ID
				}
				member.Partitions += len(numbers)
			}
		}
		members = append(members, member)
	}
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.InstanceID, b.InstanceID), cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID))
	})
	return members, owners
}
