package testkafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopicOn creates a topic whose partitions are all on one node, and waits until the node serves them.
func (s *Server) CreateTopicOn(ctx context.Context, node int32, name string, partitions int, configs map[string]string) error {
	return s.withAdmin(ctx, func(ctx context.Context, a *admin) error {
		if err := a.createTopicOn(ctx, name, slices.Repeat([][]int32{{node}}, partitions), configs); err != nil {
			return err
		}
		return a.awaitLeaders(ctx, name)
	})
}

// MoveCoordinators makes one node the coordinator of all groups and transactions.
func (s *Server) MoveCoordinators(ctx context.Context, node int32) error {
	if err := s.AwaitTransactions(); err != nil {
		return err
	}
	return s.withAdmin(ctx, func(ctx context.Context, a *admin) error {
		for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
			if err := a.moveTopic(ctx, name, node); err != nil {
				return fmt.Errorf("move %s to node %d: %w", name, node, err)
			}
		}
		return nil
	})
}

func (s *Server) withAdmin(ctx context.Context, do func(context.Context, *admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	a, err := newAdmin(s.InternalAddrs(), everyNode, s.harnessOpts()...)
	if err != nil {
		return err
	}
	defer a.close()
	return do(ctx, a)
}

// moveTopic makes a node the only replica of every partition, and waits until it leads them.
func (a *admin) moveTopic(ctx context.Context, name string, node int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	err := a.await(ctx, name, func(t kmsg.MetadataResponseTopic) bool {
		for _, p := range t.Partitions {
			req.Assign(name, p.Partition, []int32{node})
		}
		return len(t.Partitions) > 0
	})
	if err != nil {
		return err
	}
	resp, err := a.AlterPartitionAssignments(ctx, req)
	if err == nil {
		err = resp.Error()
	}
	if err != nil {
		return err
	}
	return a.await(ctx, name, func(t kmsg.MetadataResponseTopic) bool {
		return !slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != node })
	})
}
