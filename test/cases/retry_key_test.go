package cases

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// consumeWithRetries creates the topics of a group, and runs its Go consumer until the test ends. It returns the scheduler's sources.
func (w *testEnv) consumeWithRetries(o retry.ConsumerOptions, h retry.Handler) (sources string) {
	w.t.Helper()
	o.Group = "g" + w.name[len(w.name)-8:]
	o.Topics = []string{w.name}
	o.QuickAttempts = 1
	for _, topic := range append(o.Reads(), o.Writes()...) {
		w.broker.CreateTopic(topic, 1, nil)
	}
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: kafka.Options{Brokers: w.broker.Addrs()}, ConsumerOptions: o},
		h, zaptest.NewLogger(w.t), nil)
	require.NoError(w.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	w.t.Cleanup(func() {
		cancel()
		require.NoError(w.t, <-done)
	})
	return fmt.Sprintf("sources: [{topics: [%s], retry: {steps: [100ms, 100ms]}}]", w.topic("retry"))
}

func TestF170RetriesAndReplaysKeepTheOriginalTimestamp(t *testing.T) {
	t.Parallel()
	d := newDLQEnv(t, "enabled: true", "allow_edits: true")
	var mu sync.Mutex
	var values []string
	timestamps := map[int64]int{}
	sources := d.consumeWithRetries(retry.ConsumerOptions{BusinessTopicInRecord: true}, func(ctx context.Context, rec *delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		values = append(values, string(rec.Value))
		timestamps[retry.OriginalTimestamp(ctx, rec)]++
		return errors.New("the ledger is down")
	})
	s := d.withConfig(d.start(sources, d.config), sources, d.config)
	changed := time.Now().Add(-time.Minute)
	d.produce(&kgo.Record{Topic: d.name, Key: []byte("account-1"), Value: []byte("old"), Timestamp: changed})

	d.await(1)
	s.ok("dlq", "replay", d.topic("dlq")+"/0/0", "--yes")
	d.await(2)
	s.ok("dlq", "replay", d.topic("dlq")+"/0/1", "--yes", "--precheck", `while read -r _; do echo '{"edit":{"value":"new"}}'; done`)
	for _, letter := range d.arrived("dlq", 3, waitTimeout) {
		require.Equal(t, strconv.FormatInt(changed.UnixMilli(), 10), header(letter, "original-timestamp"))
	}
	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, []string{"old", "old", "old", "old", "old", "old", "new", "new", "new"}, values)
	require.Equal(t, map[int64]int{changed.UnixMilli(): len(values)}, timestamps)
}

func TestF171RetriesLoseNoUpdateOfTheirKey(t *testing.T) {
	t.Parallel()
	const bookings = 100
	w := newTestEnv(t, testkafka.Need(t))
	var balance, booked atomic.Int64
	w.start(w.consumeWithRetries(retry.ConsumerOptions{}, func(_ context.Context, rec *delay.Record) error {
		if rec.Topic == w.name && rec.Offset%10 == 0 {
			return errors.New("the ledger is down")
		}
		read := balance.Load()
		<-time.After(50 * time.Millisecond) // the database's latency
		balance.Store(read + 1)
		booked.Add(1)
		return nil
	}))
	var records []*kgo.Record
	for range bookings {
		records = append(records, &kgo.Record{Topic: w.name, Key: []byte("account-1")})
	}
	w.produce(records...)
	require.Eventually(t, func() bool { return booked.Load() == bookings }, waitTimeout, 50*time.Millisecond)
	require.EqualValues(t, bookings, balance.Load())
}
