package demo

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/dev/load"
)

// read passes every committed record of the topics, with its arrival time, to the callback until ctx ends. Each
// partition has its own goroutine. A record is valid only during the callback.
func read(ctx context.Context, brokers string, topics []devbroker.Topic, each func(context.Context, *delay.Record, time.Time)) error {
	f, err := fetch.New(fetch.Options{Options: connection.Options{Brokers: []string{brokers}}, MaxWait: 20 * time.Millisecond}, zap.NewNop(), nil)
	if err != nil {
		return err
	}
	defer f.Close()
	var wg sync.WaitGroup
	for _, t := range topics {
		for p := range int32(t.Partitions) {
			wg.Go(func() {
				for b, err := range logread.Batches(ctx, f.Open(t.Name, p, 0)) {
					if err != nil {
						return // ctx has ended
					}
					now := time.Now()
					for i := range b.Records {
						each(ctx, &b.Records[i], now)
					}
				}
			})
		}
	}
	wg.Wait()
	return nil
}

// withSender calls write with a new sender, and then waits until its records are acknowledged.
func withSender(ctx context.Context, brokers string, write func(*load.Sender) error) error {
	s, err := load.NewSender(produce.Options{Options: connection.Options{Brokers: []string{brokers}}})
	if err != nil {
		return err
	}
	if err := write(s); err != nil {
		_ = s.Close(ctx) // Ignore the error of Close, which would be the same as err.
		return err
	}
	return s.Close(ctx)
}

// sendEvery writes count records to a topic, one per interval. makeRecord builds each record from its sequence number.
func sendEvery(ctx context.Context, s *load.Sender, topic string, interval time.Duration, count int, makeRecord func(number int) (delay.Outgoing, error)) error {
	_, err := load.Every(interval, count).Run(ctx, time.Now(), func(_ time.Time, first, n int) error {
		for i := range n {
			r, err := makeRecord(first + i)
			if err != nil {
				return err
			}
			if err := s.Send(ctx, topic, []delay.Outgoing{r}); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

func post[T any](ctx context.Context, to chan<- T, v T) error {
	select {
	case to <- v:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
