// Package sample generates the traffic of "scheduler dev --sample": a shop whose producers delay and cancel records,
// and whose consumers fail some of them. Like any application, it reaches the scheduler only through Kafka.
//
// The generated records are a function of the time (see the type stream). The only state is the time up to which they have been
// produced, and one goroutine of Run owns it. The consumers keep no state.
package sample

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/kafka"
)

const (
	// produceEvery is the interval between batches of sample records. The embedded broker syncs each batch to disk.
	produceEvery = time.Second
	// saveEvery is the interval between checkpoints. It bounds the traffic that is produced twice after a kill.
	saveEvery = 10 * time.Second
)

// Options configure Run.
type Options struct {
	// Broker is the broker's address. The topics that the function Topics lists must already exist there.
	Broker string
	// Checkpoint is the path of a file that stores the time up to which traffic has been produced. If empty, nothing is stored.
	Checkpoint string
	Log        *zap.Logger
}

// Run produces and consumes the sample shop's records until ctx ends. It first backfills the traffic since the last
// run, or that of the last month if this is the first run.
func Run(ctx context.Context, o Options) error {
	from, err := readCheckpoint(o.Checkpoint)
	if err != nil {
		return err
	}
	cluster := kafka.Options{Brokers: []string{o.Broker}, ClientID: "sample-shop"}
	p, err := newProducer(cluster, o.Log)
	if err != nil {
		return fmt.Errorf("start the sample producer: %w", err)
	}
	g, running := errgroup.WithContext(ctx)
	for _, s := range services {
		g.Go(func() error { return s.run(running, cluster, p, o.Log) })
	}
	g.Go(func() error { return produce(running, p.send, from, o.Checkpoint) })
	return errors.Join(g.Wait(), p.close(ctx))
}

// produce sends the sample records that follow the given time, until ctx ends.
func produce(ctx context.Context, send sendFunc, from time.Time, checkpoint string) error {
	var saved time.Time
	for running := true; running; running = wait.Sleep(ctx, produceEvery) {
		// Round(0) selects the wall clock, because the monotonic clock may stand still while a laptop sleeps.
		now := time.Now().Round(0)
		if !now.After(from) {
			continue
		}
		// Finish the batch even if ctx ends, so that the checkpoint matches what was written.
		if err := send(context.WithoutCancel(ctx), traffic(from, now)...); err != nil {
			return fmt.Errorf("produce sample records: %w", err)
		}
		from = now
		if now.Sub(saved) >= saveEvery {
			if err := writeCheckpoint(checkpoint, from); err != nil {
				return err
			}
			saved = now
		}
	}
	return writeCheckpoint(checkpoint, from)
}
