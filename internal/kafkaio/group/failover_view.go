package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/kafkaio/connection"
)

// removeTimeout bounds LeaveGroup for another member.
const removeTimeout = time.Second

// coordinatorView implements groupView. It borrows its connections, so that it delays no commit.
type coordinatorView struct{ *connection.Coordinator }

func (v coordinatorView) describe(ctx context.Context) (*sarama.GroupDescription, error) {
	req := &sarama.DescribeGroupsRequest{Version: 4, Groups: []string{v.Key}}
	var resp *sarama.DescribeGroupsResponse
	if _, err := v.Do(ctx, time.Second, connection.Call((*sarama.Broker).DescribeGroups, req, &resp)); err != nil {
		return nil, err
	}
	if len(resp.Groups) != 1 {
		return nil, sarama.ErrIncompleteResponse
	}
	return resp.Groups[0], v.Check(resp.Groups[0].Err)
}

func (v coordinatorView) commits(ctx context.Context, partitions []connection.TopicPartition) (map[connection.TopicPartition]connection.Committed, error) {
	return v.LastOffsets(ctx, partitions)
}

// remove names the member by its id alone. Its instance id may belong to a restarted process by now.
func (v coordinatorView) remove(ctx context.Context, member string) (bool, error) {
	err := leaveGroup(ctx, v.Coordinator, removeTimeout, sarama.MemberIdentity{MemberId: member})
	if errors.Is(err, sarama.ErrUnknownMemberId) {
		return false, nil
	}
	return err == nil, err
}

func (v coordinatorView) brokers(ctx context.Context) (map[int32]string, error) {
	cluster, err := v.Handle.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	return cluster.Brokers, nil
}

func (v coordinatorView) probe(ctx context.Context, brokers map[int32]string) error {
	probes, ctx := errgroup.WithContext(ctx)
	for id, addr := range brokers {
		probes.Go(func() error {
			if _, err := v.Handle.Versions(ctx, addr); err != nil {
				return fmt.Errorf("ask broker %d: %w", id, err)
			}
			return nil
		})
	}
	return probes.Wait()
}
