package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// consumption is how a number of records went through a handler that does nothing.
type consumption struct {
	took time.Duration // from the first to the last
	cpu  time.Duration // of this process, joining the group included
}

func (c consumption) us(n int) float64 { return float64(c.cpu.Nanoseconds()) / 1000 / float64(n) }

// template reads one log through the consumer template and through a bare consumer group
// of the library, in turns, and compares what a record costs this process.
func (b *bench) template(ctx context.Context) error {
	topics, remove, err := b.cluster.createAll(ctx, "orders")
	if err != nil {
		return err
	}
	defer remove()
	n := b.o.records
	if _, err := b.load(ctx, topics[0], n, recipe{target: "nowhere", due: time.Now().UnixMilli}); err != nil {
		return err
	}
	var ours, bare, more []float64
	for i := range b.o.cheap() {
		group := fmt.Sprintf("%s-%d", topics[0], i)
		library, err := b.consume(ctx, topics[0], group+"-bare", b.consumeBare)
		if err != nil {
			return fmt.Errorf("consume by the library: %w", err)
		}
		own, err := b.consume(ctx, topics[0], group, b.consumeTemplate)
		if err != nil {
			return fmt.Errorf("consume by the template: %w", err)
		}
		ours, bare, more = append(ours, own.us(n)), append(bare, library.us(n)), append(more, own.us(n)-library.us(n))
		b.say("template %d of %d: %.2f us of CPU a record and %.0f/s, a bare group %.2f us and %.0f/s", i+1, b.o.cheap(),
			own.us(n), float64(n)/own.took.Seconds(), library.us(n), float64(n)/library.took.Seconds())
	}
	b.report.judge(goalTemplate, figure{
		Name: "Go consumer: CPU per record above a bare consumer group", Value: median(more), Unit: "us",
		Text: fmt.Sprintf("%.2f us (%.2f us against %.2f us)", median(more), median(ours), median(bare)), Runs: ours, Beside: bare,
		Note: "CPU time of kafka.NewRetryConsumer minus that of sarama's ConsumerGroup with its own commits. " +
			"Both call an empty handler. Median of alternating runs.",
	})
	return nil
}

// consume runs a consumer until it has seen every record.
func (b *bench) consume(ctx context.Context, topic, group string, run func(ctx context.Context, topic, group string, seen func()) error) (c consumption, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience(b.o.records))
	defer cancel()
	read, stop := context.WithCancel(ctx)
	defer stop()
	var count atomic.Int64
	var first, last atomic.Int64
	before := ownCPU()
	err = run(read, topic, group, func() {
		switch count.Add(1) {
		case 1:
			first.Store(time.Now().UnixNano())
		case int64(b.o.records):
			last.Store(time.Now().UnixNano())
			stop()
		}
	})
	if err == nil && count.Load() < int64(b.o.records) {
		err = fmt.Errorf("%d records of %d came: %w", count.Load(), b.o.records, context.Cause(ctx))
	}
	return consumption{took: time.Duration(last.Load() - first.Load()), cpu: ownCPU() - before}, err
}

func (b *bench) consumeTemplate(ctx context.Context, topic, group string, seen func()) error {
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         b.cluster.options(),
		ConsumerOptions: retry.ConsumerOptions{Group: group, Topics: []string{topic}},
	}, func(context.Context, *delay.Record) error { seen(); return nil }, zap.NewNop(), nil)
	if err != nil {
		return err
	}
	return c.Run(ctx)
}

// bareHandler is the least that a consumer group of the library needs.
type bareHandler struct{ seen func() }

// Setup implements sarama.ConsumerGroupHandler, as do the others.
func (bareHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (bareHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim implements sarama.ConsumerGroupHandler.
func (h bareHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		h.seen()
		s.MarkMessage(m, "")
	}
	return nil
}

func (b *bench) consumeBare(ctx context.Context, topic, group string, seen func()) error {
	conf := sarama.NewConfig()
	conf.ClientID, conf.Version = "bench-bare", sarama.V3_9_0_0
	conf.Consumer.Offsets.Initial = sarama.OffsetOldest
	g, err := sarama.NewConsumerGroup(b.cluster.brokers, group, conf)
	if err != nil {
		return fmt.Errorf("make a consumer group: %w", err)
	}
	for ctx.Err() == nil && err == nil {
		err = g.Consume(ctx, []string{topic}, bareHandler{seen})
	}
	if ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, g.Close())
}
