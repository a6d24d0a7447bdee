package cases

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
	"delay-scheduler/schedulertest"
)

func TestRetriesOfConfigInitOutlastDatabaseOutageOf90Seconds(t *testing.T) {
	t.Parallel()
	const orders = 20
	w := &testEnv{t: t, name: "shop", addrs: "localhost:9092"} // The test kit uses no address of the file.
	topic := w.topic("orders")
	s := schedulertest.Start(t, schedulertest.Options{Binary: binary(t), Config: w.initFile("orders")})

	var mu sync.Mutex
	stored := map[string]bool{}
	databaseReturns := sync.OnceValue(func() time.Time { return s.Now().Add(90 * time.Second) })
	o := s.ConsumerOptions(retry.ConsumerOptions{Group: "billing", Topics: []string{topic}})
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: kafka.Options{Brokers: s.Brokers()}, ConsumerOptions: o},
		func(_ context.Context, rec *delay.Record) error {
			if s.Now().Before(databaseReturns()) {
				return errors.New("the database is down")
			}
			mu.Lock()
			defer mu.Unlock()
			stored[string(rec.Key)] = true
			return nil
		}, zap.NewNop(), nil)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	defer func() {
		cancel()
		require.NoError(t, <-done)
	}()
	var records []*kgo.Record
	for i := range orders {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i))})
	}
	testkafka.Produce(t, testkafka.Addrs(s.Brokers()), records...)

	// The clock moves only while the consumer has nothing to do. The test kit's methods cannot run in require.Eventually.
	deadline := time.Now().Add(waitTimeout)
	for range time.Tick(20 * time.Millisecond) {
		mu.Lock()
		open := orders - len(stored)
		mu.Unlock()
		require.Empty(t, s.DeadLetters())
		if open == 0 {
			return
		}
		require.True(t, time.Now().Before(deadline), "%d orders are not stored", open)
		if waiting := s.Pending(); len(waiting) == open {
			s.Advance(max(waiting[open-1].Due.Sub(s.Now()), time.Millisecond))
		}
	}
}
