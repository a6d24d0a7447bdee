package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
)

// Scan reads a topic from its start to its current end, and returns the time of its first fetch. It calls visit
// from one goroutine for each partition. A record that visit keeps pins its whole fetch response in memory.
func Scan(ctx context.Context, admin *kafkaadmin.Admin, o connection.Options, topic string, visit func(partition int32, records []delay.Record) error) (began time.Time, err error) {
	ends, err := admin.Bounds(ctx, topic)
	if err != nil {
		return began, err
	}
	f, err := fetch.New(fetch.Options{Options: o}, zap.NewNop(), nil)
	if err != nil {
		return began, err
	}
	defer f.Close()
	g, ctx := errgroup.WithContext(ctx)
	began = time.Now()
	for partition, bounds := range ends {
		if bounds.Start < bounds.Stable {
			g.Go(func() error { return scanPartition(ctx, f, topic, partition, bounds, visit) })
		}
	}
	if err := g.Wait(); err != nil {
		return began, fmt.Errorf("read %s: %w", topic, err)
	}
	return began, nil
}

func scanPartition(ctx context.Context, f *fetch.Fetcher, topic string, partition int32, bounds kafkaadmin.Bounds, visit func(int32, []delay.Record) error) error {
	var fetchErr error // The stream retries failed fetches, so the last error is reported only if ctx ends.
	for batch, err := range logread.Batches(ctx, f.Open(topic, partition, bounds.Start)) {
		if err != nil {
			return errors.Join(fetchErr, err)
		}
		fetchErr = batch.Err
		batch.Release = nil // Never release the buffers, because visit may keep the records.
		if len(batch.Records) > 0 {
			if err := visit(partition, batch.Records); err != nil {
				return err
			}
		}
		if batch.Next >= bounds.Stable {
			break
		}
	}
	return nil
}
