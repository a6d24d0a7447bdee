package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
)

const firstTopicCheck = 200 * time.Millisecond

// retryTopics checks that a RetryConsumer's topics exist, and reports missing ones. The consumer would otherwise wait silently.
type retryTopics struct {
	reads, writes []string
	every         time.Duration
	log           *zap.Logger
	handle        *connection.Handle

	mu     sync.Mutex // guards the fields below
	absent map[string]bool
}

func newRetryTopics(o RetryConsumerOptions, cluster connection.Options, log *zap.Logger) *retryTopics {
	return &retryTopics{
		reads: o.Reads(), writes: o.Writes(), every: cluster.RefreshInterval(), log: log.Named("consumer"),
		handle: cluster.Open(connection.Delivery), absent: map[string]bool{},
	}
}

func (t *retryTopics) close() { t.handle.Close() }

func (t *retryTopics) missing() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.absent))
}

func (t *retryTopics) watch(ctx context.Context) {
	for d := firstTopicCheck; wait.Sleep(ctx, d); d = t.every {
		states, err := t.handle.Topics(ctx, slices.Concat(t.reads, t.writes)...)
		if err != nil {
			continue // The consumer's Group already logs broker errors.
		}
		for _, topic := range t.reads {
			t.note(topic, states[topic].Err != nil, "an input topic does not exist: it will be consumed once it is created")
		}
		for _, topic := range t.writes {
			t.note(topic, states[topic].Err != nil, "a retry or dead-letter topic does not exist: failed records wait until it is created")
		}
	}
}

func (t *retryTopics) note(topic string, absent bool, what string) {
	t.mu.Lock()
	was := t.absent[topic]
	if absent {
		t.absent[topic] = true
	} else {
		delete(t.absent, topic)
	}
	t.mu.Unlock()
	switch {
	case absent && !was:
		t.log.Warn(what, zap.String("missing", topic))
	case was && !absent:
		t.log.Info("the missing topic now exists", zap.String("topic", topic))
	}
}
