package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
)

// GroupState describes a group.
type GroupState struct {
	State    string // "Dead" or "" if the group does not exist
	Type     string // protocol type, such as consumer
	Protocol string // the assignor
	// Next is true if the group uses Kafka's next-generation consumer protocol (KIP-848).
	Next       bool
	Members    []GroupMember
	Operations Operations
	// NextTopics lists the topics that the members read, if Next is true and the ACLs show them. Members is then empty.
	NextTopics []string
}

// GroupMember is one member of a group.
type GroupMember struct {
	ID, InstanceID, ClientID, Host string
	// Subscription is nil if it is unknown. Brokers omit it during a rebalance.
	Subscription *Subscription
}

// Subscription is the topics that a group member subscribed to, and the partitions that it was assigned.
type Subscription struct {
	Topics []string
	// Announced holds the key-value pairs that the member sent when it joined (group.Options.Announce).
	// It is nil if the member announced nothing, as other programs do.
	Announced map[string]string
	// Assigned lists the member's partitions by topic. It is empty until the group is stable.
	Assigned map[string][]int32
	// Partitions is how many partitions each topic had when the member joined. It is nil if the member did not say so.
	Partitions map[string]int
}

// DescribeGroup describes a group.
func (a *Admin) DescribeGroup(ctx context.Context, group string) (state GroupState, err error) {
	c := a.coordinator(group)
	err = connection.Retry(ctx, func() (err error) {
		state, err = describeGroup(ctx, c)
		return err
	})
	if err != nil {
		return state, fmt.Errorf("describe group %s: %w", group, connection.Needs(err, acl.Describe, acl.Group, group))
	}
	return state, nil
}

func describeGroup(ctx context.Context, c *connection.Coordinator) (GroupState, error) {
	req := &sarama.DescribeGroupsRequest{Version: 4, Groups: []string{c.Key}, IncludeAuthorizedOperations: true}
	var resp *sarama.DescribeGroupsResponse
	err := c.DoOptional(ctx, "DescribeGroups", connection.OffsetsTimeout, connection.Call((*sarama.Broker).DescribeGroups, req, &resp))
	switch {
	case err != nil:
		return GroupState{}, err
	case len(resp.Groups) != 1:
		return GroupState{}, sarama.ErrIncompleteResponse
	}
	g := resp.Groups[0]
	if err := c.Check(g.Err); err != nil && !errors.Is(err, sarama.ErrGroupIDNotFound) {
		return GroupState{}, err
	}
	state := GroupState{State: g.State, Type: g.ProtocolType, Protocol: g.Protocol, Operations: operations(g.AuthorizedOperations)}
	for _, m := range g.Members {
		member := GroupMember{ID: m.MemberId, ClientID: m.ClientId, Host: m.ClientHost}
		if m.GroupInstanceId != nil {
			member.InstanceID = *m.GroupInstanceId
		}
		if meta, err := m.GetMemberMetadata(); err == nil && meta != nil {
			member.Subscription = &Subscription{Topics: meta.Topics, Announced: group.ParseAnnouncement(meta.UserData), Partitions: group.AnnouncedPartitions(meta)}
			if assigned, err := m.GetMemberAssignment(); err == nil && assigned != nil {
				member.Subscription.Assigned = assigned.Topics
			}
		}
		state.Members = append(state.Members, member)
	}
	if len(state.Members) == 0 && state.State != "Empty" {
		// DescribeGroups reports a group with the KIP-848 consumer protocol as nonexistent, or without its members.
		err = describeConsumerProtocol(ctx, c, &state)
	}
	return state, err
}

// describeConsumerProtocol sets state.Next and state.NextTopics if the group uses the consumer protocol of KIP-848. It fails only
// if the answer is still to come: brokers that lack the protocol refuse the request, or close the connection.
func describeConsumerProtocol(ctx context.Context, c *connection.Coordinator, state *GroupState) error {
	req := sarama.NewConsumerGroupDescribeRequest(c.Handle.Config.Version)
	req.GroupIDs = []string{c.Key}
	var resp *sarama.ConsumerGroupDescribeResponse
	err := c.DoOptional(ctx, "ConsumerGroupDescribe", connection.OffsetsTimeout, connection.Call((*sarama.Broker).ConsumerGroupDescribe, req, &resp))
	if err != nil || len(resp.Groups) != 1 {
		return context.Cause(ctx)
	}
	g := resp.Groups[0]
	if err := c.Check(g.ErrorCode); connection.Temporary(err) {
		return err
	}
	// Brokers hide the members if the caller may not describe one of their topics.
	hidden := errors.Is(g.ErrorCode, sarama.ErrTopicAuthorizationFailed)
	state.Next = hidden || errors.Is(g.ErrorCode, sarama.ErrNoError)
	for _, m := range g.Members {
		state.NextTopics = append(state.NextTopics, m.SubscribedTopicNames...)
		for _, t := range m.TargetAssignment.TopicPartitions { // A member may subscribe by a pattern.
			state.NextTopics = append(state.NextTopics, t.TopicName)
		}
	}
	slices.Sort(state.NextTopics)
	state.NextTopics = slices.Compact(state.NextTopics)
	return nil
}

// Groups returns the sorted names of the groups that the caller may describe.
func (a *Admin) Groups(ctx context.Context) ([]string, error) {
	found := map[string]string{}
	err := connection.Retry(ctx, func() error {
		m, err := a.handle.Cluster(ctx)
		if err != nil {
			return fmt.Errorf("list groups: %w", err)
		}
		for _, addr := range m.Brokers { // Each broker lists only the groups that it coordinates.
			groups, err := a.handle.ListGroups(ctx, addr)
			if err != nil {
				return err
			}
			maps.Copy(found, groups)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// GroupType returns a group's protocol type, such as consumer, share or streams, or "" if its coordinator lists none. DescribeGroup
// reports a share group or a streams group as nonexistent. GroupType costs more, because the coordinator lists all its groups.
func (a *Admin) GroupType(ctx context.Context, group string) (string, error) {
	var types map[string]string
	err := connection.Retry(ctx, func() (err error) {
		types, err = a.handle.ListGroupsBeside(ctx, group)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("look up the type of group %s: %w", group, err)
	}
	return types[group], nil
}

// ErrNoInstance means that a group has no static member with the given instance id.
var ErrNoInstance = errors.New("the group has no static member with that instance id")

// RemoveInstance removes a static member, so that the group rebalances without waiting for the session
// timeout. It returns ErrNoInstance if there is no such member.
func (a *Admin) RemoveInstance(ctx context.Context, group, instance string) error {
	req := &sarama.LeaveGroupRequest{
		Version: 3, GroupId: group,
		Members: []sarama.MemberIdentity{{GroupInstanceId: &instance}},
	}
	var resp *sarama.LeaveGroupResponse
	err := a.atCoordinator(ctx, group, connection.Call((*sarama.Broker).LeaveGroup, req, &resp), func(c *connection.Coordinator) error {
		if err := c.Check(resp.Err); err != nil {
			return err
		}
		if len(resp.Members) != 1 {
			return sarama.ErrIncompleteResponse
		}
		return connection.CodeError(resp.Members[0].Err)
	})
	if errors.Is(err, sarama.ErrUnknownMemberId) || errors.Is(err, sarama.ErrGroupIDNotFound) {
		err = ErrNoInstance
	}
	if err != nil {
		return fmt.Errorf("remove instance %s from group %s: %w", instance, group, connection.Needs(err, acl.Read, acl.Group, group))
	}
	return nil
}

// SearchSchedulers finds other schedulers' consumer groups that have commits for any of the partitions; own is the caller's group.
// The result is never nil. With an error it is partial.
//
// The search may miss groups without an error: brokers do not list a group that the caller may not describe. A caller that may
// describe the cluster sees all groups, and gets connection.ErrForbidden for those whose offsets it may not read.
func (a *Admin) SearchSchedulers(ctx context.Context, own string, partitions map[string][]int32) (*group.SchedulerSearch, error) {
	return group.FindSchedulers(ctx, a.handle, own, partitions)
}

// SearchCommits is like SearchSchedulers, for the commits whose metadata begins with a prefix.
func (a *Admin) SearchCommits(ctx context.Context, own string, partitions map[string][]int32, prefix string) (*group.SchedulerSearch, error) {
	return a.NewCommitSearch(own, partitions, prefix).Once(ctx)
}
