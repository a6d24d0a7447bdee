package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/kafka/internal/connection"
)

// removeTimeout bounds LeaveGroup for another member.
const removeTimeout = time.Second

// coordinatorView implements groupView. It has a connection of its own, so that it delays no commit.
type coordinatorView struct{ *connection.Coordinator }

func (v coordinatorView) describe(ctx context.Context) (*sarama.GroupDescription, error) {
	group, err := describeGroup(ctx, v.Coordinator)
	if connection.CoordinatorMoved(err) {
		v.Invalidate()
	}
	return group, err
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
	cluster, err := v.Lookup.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	return cluster.Brokers, nil
}

func (v coordinatorView) probe(ctx context.Context, brokers map[int32]string) error {
	probes, ctx := errgroup.WithContext(ctx)
	for id, addr := range brokers {
		probes.Go(func() error {
			if err := probeBroker(ctx, v.Config, addr); err != nil {
				return fmt.Errorf("connect to broker %d at %s: %w", id, addr, err)
			}
			return nil
		})
	}
	return probes.Wait()
}

func (v coordinatorView) close() {
	v.Close()
	v.Lookup.Close()
}

// probeBroker opens and closes a connection.
func probeBroker(ctx context.Context, config *sarama.Config, addr string) error {
	link := connection.NewLink(config, addr)
	defer link.Close()
	stop := context.AfterFunc(ctx, link.Abort)
	defer stop()
	return link.Open(0)
}
