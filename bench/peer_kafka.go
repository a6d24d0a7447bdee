package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/measure"
)

// kafkaSystem is the scheduler on Kafka. Its consumer is franz-go with its defaults, because
// a peer is also read through the client that its users have.
type kafkaSystem struct {
	b              *bench
	name           string // of its profile
	source, target string
	remove         func()
	process        *process
	sender         *measure.Sender
	consumer       *kgo.Client
	polling        sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	got    []receipt
	failed error // the consumer's
}

// openKafka starts a scheduler on new topics, and a consumer that expects n records.
func (b *bench) openKafka(ctx context.Context, name string, n int) (_ system, err error) {
	topics, remove, err := b.cluster.createAll(ctx, "delay", "target")
	if err != nil {
		return nil, err
	}
	k := &kafkaSystem{b: b, name: name, source: topics[0], target: topics[1], remove: remove, got: make([]receipt, 0, n)}
	defer func() {
		if err != nil {
			err = errors.Join(err, k.close())
		}
	}()
	if k.process, err = b.start(ctx, k.source); err != nil {
		return nil, err
	}
	if k.consumer, err = kgo.NewClient(kgo.SeedBrokers(b.cluster.brokers...), kgo.ConsumeTopics(k.target)); err != nil {
		return nil, fmt.Errorf("consume %s: %w", k.target, err)
	}
	k.polling.Go(func() {
		err := k.poll(ctx)
		k.mu.Lock()
		defer k.mu.Unlock()
		k.failed = err
	})
	sender, err := newSender(b.cluster)
	if err != nil {
		return nil, err
	}
	k.sender = sender
	return k, nil
}

func (k *kafkaSystem) poll(ctx context.Context) error {
	for {
		fetches := k.consumer.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return nil
		}
		if err := errors.Join(fetches.Err(), k.receive(fetches)); err != nil {
			return fmt.Errorf("consume %s: %w", k.target, err)
		}
	}
}

func (k *kafkaSystem) receive(fetches kgo.Fetches) error {
	now := time.Now().UnixMicro()
	k.mu.Lock()
	defer k.mu.Unlock()
	for r := range fetches.RecordsAll() {
		number, err := strconv.Atoi(string(bytes.TrimPrefix(r.Key, []byte("key-"))))
		if err != nil {
			return fmt.Errorf("offset %d of partition %d was not written by this run: %w", r.Offset, r.Partition, err)
		}
		k.got = append(k.got, receipt{Number: number, Stored: r.Timestamp.UnixMicro(), Received: now})
	}
	return nil
}

func (k *kafkaSystem) send(ctx context.Context, t timetable, from, n int) error {
	return k.sender.Send(ctx, k.source, t.records(k.target, from, n))
}

func (k *kafkaSystem) flush(ctx context.Context) error { return k.sender.Close(ctx) }

func (k *kafkaSystem) pending(ctx context.Context, n int, due time.Time) error {
	return k.b.allPending(ctx, k.process, n, due)
}

func (k *kafkaSystem) received(ctx context.Context) (int, error) {
	got, err := k.receipts(ctx)
	return len(got), err
}

func (k *kafkaSystem) receipts(context.Context) ([]receipt, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.got, k.failed
}

func (k *kafkaSystem) durability(ctx context.Context) (string, error) {
	configs, err := k.b.cluster.admin.TopicConfigs(ctx, k.target)
	if err != nil {
		return "", err
	}
	states, err := k.b.cluster.admin.DescribeTopics(ctx, k.target)
	state := states[k.target]
	if err := errors.Join(err, state.Err); err != nil {
		return "", fmt.Errorf("describe %s: %w", k.target, err)
	}
	setting := func(name string) string {
		value := configs[k.target][name].Value
		if value == strconv.FormatInt(math.MaxInt64, 10) {
			value = "never"
		}
		return name + "=" + value
	}
	return fmt.Sprintf("%d partitions in files, replication factor %d, %s, acks=all, fsync by %s and %s",
		len(state.Partitions), state.Partitions[0].Replicas, setting("min.insync.replicas"), setting("flush.messages"), setting("flush.ms")), nil
}

func (k *kafkaSystem) watch(ctx context.Context, length time.Duration) (func() (string, error), error) {
	broker := 0 // The process of one that -brokers names is unknown.
	if server := k.b.cluster.server; server != nil {
		broker = server.Pid()
	}
	used, err := watchCPU([]string{"scheduler", "broker", "clients"}, k.process.child.Pid(), broker, os.Getpid())
	if err != nil {
		return nil, err
	}
	profiled := k.b.profile(ctx, k.process, "cpu", k.name, length)
	return func() (string, error) {
		text, err := used()
		return text, errors.Join(err, profiled())
	}, nil
}

func (k *kafkaSystem) close() (err error) {
	if k.sender != nil {
		// Records are only left after a failure, which has been reported.
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = k.sender.Close(ended)
	}
	if k.consumer != nil {
		k.consumer.Close()
		k.polling.Wait()
	}
	if k.process != nil {
		err = k.process.stop()
	}
	k.remove()
	return err
}
