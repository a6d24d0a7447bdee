package testkafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/wait"
)

const readyInterval = 25 * time.Millisecond

// ready waits until each given node is usable: it knows every running node, can create a topic with a replica on each, and can
// find a group coordinator.
func (s *Server) ready(ctx context.Context, nodes ...*node) error {
	for _, n := range nodes {
		if err := s.nodeReady(ctx, n); err != nil {
			return fmt.Errorf("wait for node %d: %w", n.id, err)
		}
	}
	return nil
}

func (s *Server) nodeReady(ctx context.Context, n *node) error {
	client, err := kgo.NewClient(append(s.harnessOpts(),
		kgo.SeedBrokers(n.internal),
		kgo.RetryBackoffFn(func(int) time.Duration { return readyInterval }),
		kgo.RequestRetries(0),
		kgo.MetadataMinAge(readyInterval),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		err := probe(ctx, client, n, s.runningNodes())
		if err == nil {
			return nil
		}
		select {
		case <-n.process.Done():
			return errors.New("it has ended")
		case <-ctx.Done():
			return fmt.Errorf("not ready after %v: %w", startTimeout, err)
		case <-time.After(readyInterval):
		}
	}
}

// probe checks once whether the node knows all running nodes, can create a topic and can find a group coordinator.
func probe(ctx context.Context, client *kgo.Client, n *node, nodes int) error {
	seed := client.SeedBrokers()[0]
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
	if err != nil {
		return err
	}
	if len(metadata.Brokers) < nodes {
		return fmt.Errorf("it knows %d of %d nodes", len(metadata.Brokers), nodes)
	}
	if err := probeTopic(ctx, seed, nodes); err != nil {
		return err
	}
	return probeGroup(ctx, seed)
}

// probeTopic validates the creation of a topic with a replica on every node, without creating it. If the
// controller accepts that, it will accept a test's topic.
func probeTopic(ctx context.Context, broker kmsg.Requestor, nodes int) error {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = "ready"
	topic.NumPartitions = 1
	topic.ReplicationFactor = int16(nodes)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create a topic: %w", err)
		}
	}
	return nil
}

// probeGroup makes the broker create __consumer_offsets, so that a test's first consumer does not have to wait for
// that.
func probeGroup(ctx context.Context, broker kmsg.Requestor) error {
	if _, err := findCoordinator(ctx, broker, "ready"); err != nil {
		return fmt.Errorf("find a group coordinator: %w", err)
	}
	return nil
}

// AwaitTransactions waits until the cluster can start transactions, by requesting a producer id for a transactional id. The
// first such request makes Kafka create and load __transaction_state. On a busy machine that takes longer than some clients
// wait.
func (s *Server) AwaitTransactions() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	client, err := kgo.NewClient(append(s.harnessOpts(),
		kgo.SeedBrokers(s.InternalAddrs()...),
		kgo.TransactionalID("ready"),
		kgo.RetryBackoffFn(func(int) time.Duration { return readyInterval }),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		_, _, err := client.ProducerID(ctx)
		if err == nil {
			return nil
		}
		if !wait.Sleep(ctx, readyInterval) {
			return fmt.Errorf("wait for a transaction coordinator: %w", err)
		}
	}
}
