package demo

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// read hands over every committed record of some topics and when it came, until ctx ends. Each
// partition has a goroutine of its own; what a record holds is lent for the call.
func read(ctx context.Context, brokers string, topics []devbroker.Topic, each func(context.Context, *delay.Record, time.Time)) error {
	f, err := kafka.NewFetcher(kafka.FetchOptions{Options: kafka.Options{Brokers: []string{brokers}}, MaxWait: 20 * time.Millisecond}, zap.NewNop(), nil)
	if err != nil {
		return err
	}
	defer f.Close()
	var wg sync.WaitGroup
	for _, t := range topics {
		for p := range int32(t.Partitions) {
			wg.Go(func() { readPartition(ctx, f.Open(t.Name, p, 0), each) })
		}
	}
	wg.Wait()
	return nil
}

func readPartition(ctx context.Context, s scheduler.Stream, each func(context.Context, *delay.Record, time.Time)) {
	defer s.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-s.Batches():
			now := time.Now()
			for i := range b.Records {
				each(ctx, &b.Records[i], now)
			}
			b.GiveBack()
		}
	}
}
