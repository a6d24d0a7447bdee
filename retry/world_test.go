package retry

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const testLease = 7 * time.Second

// service is the test fixture: a Consumer and a log of its handler calls.
type service struct {
	t       *testing.T
	x       *process
	c       *Consumer
	handler Handler

	mu    sync.Mutex // guards the fields below
	calls []string   // topic/partition/offset, in order
}

func options() ConsumerOptions {
	return ConsumerOptions{Group: "billing", Topics: []string{"orders"}}
}

// start creates a consumer with handler h. A nil h always succeeds.
func (k *cluster) start(o ConsumerOptions, h Handler) *service {
	k.t.Helper()
	return k.startLogging(o, h, zaptest.NewLogger(k.t, zaptest.Level(zap.InfoLevel)))
}

// startLogging is like start, with a logger of the test's choice.
func (k *cluster) startLogging(o ConsumerOptions, h Handler, log *zap.Logger) *service {
	k.t.Helper()
	s := &service{t: k.t, x: &process{cluster: k}, handler: h}
	start := time.Now()
	boot := func() time.Duration { return time.Since(start) + time.Duration(k.asleep.Load()) }
	c, err := NewConsumer(o, Parts{Log: s.x, Outlet: s.x, Transactor: s.x, Lease: testLease, Boot: boot}, s.handle, log, nil)
	require.NoError(k.t, err)
	c.calls = new(callLock) // Each service stands for a process.
	s.c = c
	return s
}

func (s *service) handle(ctx context.Context, rec *delay.Record) error {
	s.x.checkLease(rec)
	s.mu.Lock()
	s.calls = append(s.calls, fmt.Sprintf("%s/%d/%d", rec.Topic, rec.Partition, rec.Offset))
	s.mu.Unlock()
	if s.handler != nil {
		if err := s.handler(ctx, rec); err != nil {
			return err
		}
	}
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	if s.x.dead {
		return errCut
	}
	s.x.finishedLocked(topicPartition{ReadFrom(ctx, rec), rec.Partition}, rec.Offset)
	return nil
}

func (s *service) called() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.calls...)
}

// join assigns partitions to the consumer under a new generation, as the end of a rebalance does.
func (s *service) join(partitions ...int32) {
	s.c.Quiesce(context.Background())
	s.x.mu.Lock()
	s.x.generation++
	generation := s.x.generation
	var claims []kafkaio.Claim
	for _, topic := range s.c.opts.Reads() {
		for _, p := range partitions {
			at := topicPartition{topic, p}
			if s.x.logs[at] == nil {
				continue
			}
			claim := kafkaio.Claim{Topic: topic, Partition: p, TopicID: offset.TopicID{1}, Committed: -1}
			if c, ok := s.x.commits[at]; ok {
				claim.Committed, claim.Metadata = c.Offset, c.Metadata
			}
			claims = append(claims, claim)
		}
	}
	s.x.mu.Unlock()
	s.assign(generation, claims)
}

func (s *service) assign(generation int, claims []kafkaio.Claim) {
	s.x.mu.Lock()
	s.x.heard = time.Now()
	s.x.mu.Unlock()
	s.c.Assign(&fakeSession{x: s.x, generation: generation}, claims)
}

// release calls Consumer.Release, as the start of a rebalance does.
func (s *service) release(patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	s.c.Release(ctx)
}

// stop shuts the consumer down gracefully.
func (s *service) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), s.c.opts.StopTimeout)
	defer cancel()
	s.c.Drain(ctx)
	s.c.Close()
}

// kill simulates a crash: the consumer's later writes and commits have no effect.
func (s *service) kill() {
	s.x.mu.Lock()
	s.x.dead = true
	s.x.mu.Unlock()
	s.c.Close()
}

// bubble runs a test on a fake clock.
func bubble(t *testing.T, test func(t *testing.T, k *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t)
		k.fakeClock = true
		test(t, k)
	})
}

// after advances the fake clock by d, and lets all goroutines run until they block.
func after(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

var errDown = errors.New("the provider is down")

// failing returns a handler that always fails for records with the key.
func failing(key string, err error) Handler {
	return func(_ context.Context, rec *delay.Record) error {
		if string(rec.Key) == key {
			return err
		}
		return nil
	}
}

func itoa(i int) string { return strconv.Itoa(i) }
