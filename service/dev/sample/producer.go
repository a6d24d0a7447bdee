package sample

import (
	"context"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/kafka"
)

// sendTimeout limits a write. It is far longer than the embedded broker needs, even on a busy laptop.
const sendTimeout = 2 * time.Minute

// sendFunc produces records in order and waits until the broker has acknowledged all of them.
type sendFunc func(ctx context.Context, records ...delay.Outgoing) error

// producer is a synchronous producer, safe for concurrent use.
type producer struct{ kafka *kafka.Producer }

func newProducer(cluster kafka.Options, log *zap.Logger) (producer, error) {
	p, err := kafka.NewProducer(kafka.ProducerOptions{Options: cluster, Patience: sendTimeout}, func(acks []kafkaio.Ack) {
		for _, ack := range acks {
			ack.Tag.(chan *kafkaio.Error) <- ack.Err
		}
	}, log, nil)
	return producer{p}, err
}

func (p producer) send(ctx context.Context, records ...delay.Outgoing) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	acks := make(chan *kafkaio.Error, len(records))
	byTopic := map[string][]delay.Outgoing{}
	for _, r := range records {
		r.Tag = acks
		byTopic[r.Topic] = append(byTopic[r.Topic], r)
	}
	for topic, batch := range byTopic {
		p.kafka.Produce(topic, batch)
	}
	for range records {
		select {
		case err := <-acks:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (p producer) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout)
	defer cancel()
	return p.kafka.Close(ctx)
}
