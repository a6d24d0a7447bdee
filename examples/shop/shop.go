// Package shop is an example service to test. It closes unpaid orders, fails every payment and schedules a report.
package shop

import (
	"context"
	"errors"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// Shop consumes the topics orders and payments.
type Shop struct {
	producer *kafka.DelayProducer
	consumer *kafka.RetryConsumer
	closed   sync.Map // by order id
}

// New returns a shop. A test passes options with its own clock.
func New(brokers []string, o retry.ConsumerOptions) (*Shop, error) {
	o.Group = "shop"
	o.Topics = []string{"orders", "payments"}
	o.BusinessTopicInRecord = true
	cluster := kafka.Options{Brokers: brokers}
	s := &Shop{}
	var err error
	s.consumer, err = kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: cluster, ConsumerOptions: o}, s.handle, nil, nil)
	if err != nil {
		return nil, err
	}
	s.producer, err = kafka.NewDelayProducer(cluster, nil)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Run consumes until ctx ends, and then closes the producer.
func (s *Shop) Run(ctx context.Context) error {
	err := s.consumer.Run(ctx)
	return errors.Join(err, s.producer.Close(context.WithoutCancel(ctx)))
}

func (s *Shop) handle(_ context.Context, rec *delay.Record) error {
	if rec.Topic == "payments" {
		return errors.New("the payment provider is down")
	}
	s.closed.Store(string(rec.Key), true)
	return nil
}

// IsClosed reports whether the order's timer has arrived.
func (s *Shop) IsClosed(order string) bool {
	_, closed := s.closed.Load(order)
	return closed
}

// Place starts the timer that closes the order.
func (s *Shop) Place(ctx context.Context, order string) error {
	return s.producer.SendAfter(ctx, "orders", 30*time.Minute, closeTimer(order))
}

// MarkPaid cancels the order's timer.
func (s *Shop) MarkPaid(ctx context.Context, order string) error {
	return s.producer.Cancel(ctx, "orders", closeTimer(order))
}

// ScheduleReport asks for a report every day.
func (s *Shop) ScheduleReport(ctx context.Context) error {
	return s.producer.PutSchedule(ctx, "reports", kafka.Schedule{Name: "sales", Cron: "@daily"})
}

func closeTimer(order string) kafka.Delayed {
	return kafka.Delayed{Key: []byte(order), Name: "close", Value: []byte("close")}
}
