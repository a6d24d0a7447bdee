package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// groupsPerDescribe is how many groups share one DescribeGroups request.
const groupsPerDescribe = 100

// Subscribers returns the classic consumer groups with a member that subscribes to one of the topics. A rebalance hides the
// subscriptions, so it also returns each rebalancing group whose client ids look like a scheduler's. With an error the result is partial.
func (a *Admin) Subscribers(ctx context.Context, topics []string) (found []string, failure error) {
	m, err := a.handle.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	for _, addr := range m.Brokers {
		groups, err := a.subscribersAt(ctx, addr, topics)
		found = append(found, groups...)
		failure = cmp.Or(failure, err)
	}
	return found, failure
}

func (a *Admin) subscribersAt(ctx context.Context, addr string, topics []string) (found []string, _ error) {
	types, err := a.handle.ListGroups(ctx, addr)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(types, func(_, kind string) bool { return kind != "consumer" })
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(types)), groupsPerDescribe) {
		req := &sarama.DescribeGroupsRequest{Version: 4, Groups: batch}
		var resp *sarama.DescribeGroupsResponse
		err := a.handle.Optional(ctx, "DescribeGroups", func() error {
			return a.handle.Do(ctx, addr, connection.RequestTimeout, connection.Call((*sarama.Broker).DescribeGroups, req, &resp))
		})
		if err != nil {
			return found, fmt.Errorf("describe groups: %w", err)
		}
		for _, g := range resp.Groups {
			if err := connection.CodeError(g.Err); connection.Temporary(err) {
				return found, fmt.Errorf("describe group %q: %w", g.GroupId, err)
			}
			if maySubscribe(g, topics) {
				found = append(found, g.GroupId)
			}
		}
	}
	return found, nil
}

func maySubscribe(g *sarama.GroupDescription, topics []string) bool {
	for _, m := range g.Members {
		meta, err := m.GetMemberMetadata()
		if err != nil || meta == nil {
			if strings.HasSuffix(m.ClientId, "-group") {
				return true
			}
		} else if slices.ContainsFunc(meta.Topics, func(topic string) bool { return slices.Contains(topics, topic) }) {
			return true
		}
	}
	return false
}
