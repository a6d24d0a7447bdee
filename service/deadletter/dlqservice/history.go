package dlqservice

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

func deadLetterTopics(ctx context.Context, admin *kafkaadmin.Admin, c *config.Config) ([]kafkaadmin.TopicInfo, error) {
	topics, err := inspect.Topics(ctx, admin, setup.DeadLetterNames(c))
	return slices.DeleteFunc(topics, func(t kafkaadmin.TopicInfo) bool { return t.Err != nil || t.Partitions == 0 || !c.IsDeadLetter(t.Name) }), err
}

// deadLetterHistory remembers the end offsets of the dead-letter topics when the service started, to tell old dead
// letters from new arrivals.
type deadLetterHistory struct {
	admin  *kafkaadmin.Admin
	config *config.Config
	store  *store.Store

	mu     sync.Mutex // guards the fields below; held during the lookup, so that only one runs
	loaded bool
	topics []kafkaadmin.TopicInfo
	bounds map[string]map[int32]kafkaadmin.Bounds
}

// end returns a partition's end offset at the start of the service. It implements
// deadletter.ReaderOptions.History. The first call lists the offsets.
func (h *deadLetterHistory) end(ctx context.Context, log deadletter.Log) (int64, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.loaded {
		if err := h.load(ctx); err != nil {
			return 0, fmt.Errorf("list the end offsets of dead-letter topics: %w", err)
		}
	}
	if !slices.ContainsFunc(h.topics, func(t kafkaadmin.TopicInfo) bool { return t.Name == log.Topic && t.ID.Matches(log.TopicID) }) {
		return 0, nil // The topic was created after the service started.
	}
	if bounds, ok := h.bounds[log.Topic]; ok {
		return bounds[log.Partition].Stable, nil
	}
	return -1, nil
}

func (h *deadLetterHistory) load(ctx context.Context) (err error) {
	if h.topics, err = deadLetterTopics(ctx, h.admin, h.config); err != nil {
		return err
	}
	if h.bounds, _, err = h.admin.AllBounds(ctx, inspect.TopicNames(h.topics)...); err != nil {
		return err
	}
	err = h.noteEarlierReplays(ctx)
	h.loaded = err == nil
	return err
}

// noteEarlierReplays tells an empty store if Kafka has checkpoints, which can only be those of another store.
func (h *deadLetterHistory) noteEarlierReplays(ctx context.Context) error {
	read, err := h.store.ReadTopics(ctx)
	if err != nil || len(read) > 0 {
		return err
	}
	for topic := range h.bounds {
		checkpoints, err := checkpointReader{h.admin, setup.ReplayGroup(h.config), topic}.read(ctx, h.admin.LastCommitted)
		if err != nil && (ctx.Err() != nil || group.Unanswered(err)) { // A service that may not replay still ingests.
			return fmt.Errorf("read the replay checkpoints of %s: %w", topic, err)
		}
		if len(checkpoints) > 0 {
			return h.store.MarkSuccessor(ctx)
		}
	}
	return nil
}
