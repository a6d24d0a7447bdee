package main

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// shop does not remember payments, as a real one must, so that every missed cancel closes a paid order.
type shop struct {
	producer *kafka.DelayProducer
	consumer *kafka.RetryConsumer
}

func newShop(brokers []string, o retry.ConsumerOptions, closed func(order string)) (*shop, error) {
	cluster := kafka.Options{Brokers: brokers}
	o.Group = "shop"
	o.Topics = []string{"orders"}
	handle := func(_ context.Context, rec *delay.Record) error {
		closed(string(rec.Key))
		return nil
	}
	consumer, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: cluster, ConsumerOptions: o}, handle, zap.NewNop(), nil)
	if err != nil {
		return nil, err
	}
	producer, err := kafka.NewDelayProducer(cluster, nil)
	return &shop{producer, consumer}, err
}

func (s *shop) run(ctx context.Context) error {
	defer s.producer.Close(ctx)
	return s.consumer.Run(ctx)
}

func timer(order string) kafka.Delayed { return kafka.Delayed{Key: []byte(order), Name: "close"} }

func (s *shop) place(ctx context.Context, order string, payWithin time.Duration) error {
	return s.producer.SendAfter(ctx, "orders", payWithin, timer(order))
}

func (s *shop) pay(ctx context.Context, order string) error {
	return s.producer.Cancel(ctx, "orders", timer(order))
}
