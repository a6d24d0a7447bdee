package connection

import (
	"cmp"
	"context"
	"fmt"

	"github.com/IBM/sarama"
)

// Bounds are a partition's log start offset, high watermark and last stable offset, as in kafkaadmin.Bounds.
type Bounds struct{ Start, End, Stable int64 }

// ListBounds returns the bounds of partitions that this broker leads, and the errors of the others. Start is the first offset
// with a timestamp at or after since, which is epoch ms or sarama.OffsetOldest; it is End if there is none.
func (c *Conn) ListBounds(ctx context.Context, since int64, partitions []TopicPartition) (map[TopicPartition]Bounds, map[TopicPartition]error, error) {
	// The order makes Start <= Stable <= End hold under concurrent writes.
	queries := [...]struct {
		at        int64
		isolation sarama.IsolationLevel
	}{{since, sarama.ReadUncommitted}, {sarama.OffsetNewest, sarama.ReadCommitted}, {sarama.OffsetNewest, sarama.ReadUncommitted}}
	var responses [len(queries)]*sarama.OffsetResponse
	for i, q := range queries {
		req := sarama.NewOffsetRequest(c.Config.Version)
		req.IsolationLevel = q.isolation
		for _, p := range partitions {
			req.AddBlock(p.Topic, p.Partition, q.at, 1)
		}
		if err := c.Do(ctx, RequestTimeout, Call((*sarama.Broker).GetAvailableOffsets, req, &responses[i])); err != nil {
			return nil, nil, err
		}
	}
	found := map[TopicPartition]Bounds{}
	failed := map[TopicPartition]error{}
	for _, p := range partitions {
		start, startErr := ListedOffset(responses[0], nil, p)
		stable, stableErr := ListedOffset(responses[1], nil, p)
		end, endErr := ListedOffset(responses[2], nil, p)
		if err := cmp.Or(startErr, stableErr, endErr); err != nil {
			failed[p] = err
			continue
		}
		if start < 0 {
			start = end
		}
		found[p] = Bounds{Start: start, End: end, Stable: stable}
	}
	return found, failed, nil
}

// Bounds returns the bounds of one partition that this broker leads.
func (c *Conn) Bounds(ctx context.Context, p TopicPartition) (Bounds, error) {
	found, failed, err := c.ListBounds(ctx, sarama.OffsetOldest, []TopicPartition{p})
	if failed[p] != nil {
		err = fmt.Errorf("list offsets of %s/%d: %w", p.Topic, p.Partition, failed[p])
	}
	return found[p], err
}

// ListedOffset returns one partition's offset or error from a ListOffsets response. err is the request's own error.
func ListedOffset(resp *sarama.OffsetResponse, err error, p TopicPartition) (int64, error) {
	if err != nil {
		return 0, err
	}
	block := resp.GetBlock(p.Topic, p.Partition)
	if block == nil {
		return 0, sarama.ErrIncompleteResponse
	}
	return block.Offset, CodeError(block.Err)
}

// ListGroups returns the protocol type of each group that one broker coordinates.
func (h *Handle) ListGroups(ctx context.Context, addr string) (map[string]string, error) {
	var resp *sarama.ListGroupsResponse
	err := h.Optional(ctx, "ListGroups", func() error {
		if err := h.Do(ctx, addr, RequestTimeout, Call((*sarama.Broker).ListGroups, &sarama.ListGroupsRequest{Version: 2}, &resp)); err != nil {
			return err
		}
		return WrapForbidden(CodeError(resp.Err))
	})
	if err != nil {
		return nil, fmt.Errorf("list the groups of broker %s: %w", addr, err)
	}
	return resp.Groups, nil
}

// ListGroupsBeside is like ListGroups, at the coordinator of a group.
func (h *Handle) ListGroupsBeside(ctx context.Context, group string) (map[string]string, error) {
	// A broker lists its groups without an error if this one has moved away, so do not use a cached address.
	addr, err := h.findCoordinator(ctx, coordinatorKey{sarama.CoordinatorGroup, group})
	if err != nil {
		return nil, err
	}
	return h.ListGroups(ctx, addr)
}
