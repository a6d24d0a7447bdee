package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// consumer reads a topic in a group until ctx ends, and calls seen for each record.
type consumer func(ctx context.Context, topic, group string, seen func())

// consumers compares the CPU time of the Go retry consumer and of a bare sarama consumer group.
func (b *bench) consumers(ctx context.Context) {
	f := &fixture{b: b}
	defer f.close()
	topic := f.topic(ctx, "orders")
	b.fill(ctx, topic, b.o.records, recipe{target: "nowhere", due: at(time.Now())}.make)
	bare, ours := alternate(b.o.shortRuns(),
		func(n int) float64 { return b.consume(ctx, topic, fmt.Sprintf("%s-%d-bare", topic, n), b.consumeBare) },
		func(n int) float64 {
			return b.consume(ctx, topic, fmt.Sprintf("%s-%d", topic, n), b.consumeWithRetries)
		})
	b.say("template: %.2f us of CPU each, a bare group %.2f us", ours, bare)
	b.report.judge(goalConsumer, differenceFigure("Go consumer: CPU per record above a bare consumer group", microseconds, ours, bare))
}

// consume runs a consumer until it has seen every record. It returns the CPU time per record in microseconds,
// including the time for joining the group.
func (b *bench) consume(ctx context.Context, topic, group string, run consumer) float64 {
	n := b.o.records
	ctx, stop := context.WithTimeout(ctx, timeoutFor(n))
	defer stop()
	var count atomic.Int64
	before := ownCPU()
	run(ctx, topic, group, func() {
		if count.Add(1) == int64(n) {
			stop()
		}
	})
	if count.Load() < int64(n) {
		check(fmt.Errorf("group %s consumed %d records of %d: %w", group, count.Load(), n, context.Cause(ctx)))
	}
	return transfer{records: n, cpu: ownCPU() - before}.cpuPerRecord()
}

func (b *bench) consumeWithRetries(ctx context.Context, topic, group string, seen func()) {
	check(must(kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: b.cluster.brokers, ClientID: "bench"},
		ConsumerOptions: retry.ConsumerOptions{Group: group, Topics: []string{topic}},
	}, func(context.Context, *delay.Record) error { seen(); return nil }, zap.NewNop(), nil)).Run(ctx))
}

func (b *bench) consumeBare(ctx context.Context, topic, group string, seen func()) {
	conf := sarama.NewConfig()
	conf.ClientID, conf.Version = "bench-bare", sarama.V3_9_0_0
	conf.Consumer.Offsets.Initial = sarama.OffsetOldest
	g := must(sarama.NewConsumerGroup(b.cluster.brokers, group, conf))
	defer func() { _ = g.Close() }()
	for ctx.Err() == nil {
		if err := g.Consume(ctx, []string{topic}, bareHandler{seen}); ctx.Err() == nil {
			check(err)
		}
	}
}

type bareHandler struct{ seen func() }

func (bareHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (bareHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h bareHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		h.seen()
		s.MarkMessage(m, "")
	}
	return nil
}
