package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/service/dev/load"
)

// kafkaSystem is the scheduler's side of the comparison with NATS. For fairness, its deliveries are read with an ordinary client
// (franz-go with default settings), as those of NATS are.
type kafkaSystem struct {
	*fixture
	name      string // name of the CPU profile
	scheduler *process
	sender    *load.Sender

	mu     sync.Mutex // guards the fields below
	got    []receipt
	failed error // the consumer's error
}

// openKafka starts a scheduler on new topics, and a consumer that expects n records.
func openKafka(ctx context.Context, f *fixture, name string, n int) system {
	f.source, f.target = f.topic(ctx, "delay"), f.topic(ctx, "target")
	k := &kafkaSystem{fixture: f, name: name, scheduler: f.start(ctx, settings{}), got: make([]receipt, 0, n)}
	consumer := must(kgo.NewClient(kgo.SeedBrokers(f.b.cluster.brokers...), kgo.ConsumeTopics(f.target)))
	var polling sync.WaitGroup
	polling.Go(func() {
		err := try(func() {
			for fetches := consumer.PollFetches(ctx); !fetches.IsClientClosed(); fetches = consumer.PollFetches(ctx) {
				k.receive(fetches)
			}
		})
		k.mu.Lock()
		defer k.mu.Unlock()
		k.failed = err
	})
	f.onClose(func() {
		consumer.Close()
		polling.Wait()
	})
	k.sender = f.b.cluster.newSender(linger)
	f.onClose(func() { _ = k.sender.Close(ctx) }) // flush has closed the sender, unless the run failed.
	return k
}

func (k *kafkaSystem) receive(fetches kgo.Fetches) {
	now := time.Now().UnixMicro()
	check(fetches.Err())
	k.mu.Lock()
	defer k.mu.Unlock()
	for r := range fetches.RecordsAll() {
		k.got = append(k.got, receipt{Number: must(numberOf(r.Key)), Stored: r.Timestamp.UnixMicro(), Received: now})
	}
}

func (k *kafkaSystem) send(ctx context.Context, t timetable, first, n int) {
	check(k.sender.Send(ctx, k.source, t.records(k.target, first, n)))
}

func (k *kafkaSystem) flush(ctx context.Context) { check(k.sender.Close(ctx)) }

func (k *kafkaSystem) awaitPending(ctx context.Context, n int, due time.Time) {
	k.scheduler.awaitPendingBefore(ctx, n, due)
}

func (k *kafkaSystem) received(ctx context.Context) int { return len(k.receipts(ctx)) }

func (k *kafkaSystem) receipts(context.Context) []receipt {
	k.mu.Lock()
	defer k.mu.Unlock()
	return must(k.got, k.failed)
}

func (k *kafkaSystem) durability(ctx context.Context) string {
	admin := k.b.cluster.admin
	configs, state := must(admin.TopicConfigs(ctx, k.target))[k.target], must(admin.DescribeTopics(ctx, k.target))[k.target]
	check(state.Err)
	setting := func(name string) string {
		if configs[name].Value == strconv.FormatInt(math.MaxInt64, 10) {
			return name + "=never"
		}
		return name + "=" + configs[name].Value
	}
	return fmt.Sprintf("%d partitions in files, replication factor %d, %s, acks=all, fsync by %s and %s",
		len(state.Partitions), state.Partitions[0].Replicas, setting("min.insync.replicas"), setting("flush.messages"), setting("flush.ms"))
}

func (k *kafkaSystem) watchCPU(ctx context.Context, length time.Duration) func() string {
	pids := map[string]int{"scheduler": k.scheduler.Pid(), "clients": os.Getpid()}
	if server := k.b.cluster.server; server != nil { // With -brokers, the broker's process is unknown.
		pids["broker"] = server.Pid()
	}
	used, profiled := watchProcesses(pids), k.b.profileCPU(ctx, k.scheduler, k.name, length)
	return func() string {
		text := used()
		profiled()
		return text
	}
}
