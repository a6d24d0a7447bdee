package produce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	minInSyncKey = "min.insync.replicas"
	// suspectFor is how long a partition is kept out of transactions after a write to it got no answer.
	// It equals Kafka's default replica.lag.time.max.ms. After that time a stuck replica has left the ISR, so the metadata shows
	// whether the partition can be written.
	suspectFor = 30 * time.Second
)

// writability keeps failing partitions out of transactions. To end a transaction, Kafka must write a marker to each of its
// partitions. One unwritable partition would therefore block the transactional id until that partition recovers.
type writability struct {
	// changes counts how often a partition has failed in a transaction. When it increases, the pool's producers refresh their
	// metadata.
	changes atomic.Uint64

	mu sync.Mutex // guards suspects
	// suspects are the partitions that failed in a transaction that has not ended yet.
	suspects map[connection.TopicPartition]suspect
}

type suspect struct {
	of    *slot
	since time.Time
	err   error
}

// suspect records that a write to a partition failed, so that other transactions avoid that partition for now.
func (w *writability) suspect(s *slot, topic string, err *kafkaio.Error) {
	if err.Class != kafkaio.Transient || err.Part.Of == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p := connection.TopicPartition{Topic: topic, Partition: err.Part.Index}
	if _, known := w.suspects[p]; !known {
		w.suspects[p] = suspect{of: s, since: time.Now(), err: err.Err}
		w.changes.Add(1)
	}
}

// clear forgets the partitions that failed under a transactional id, once that id's transaction has ended.
func (w *writability) clear(s *slot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.suspects, func(_ connection.TopicPartition, v suspect) bool { return v.of == s })
}

// apply marks the partitions that cannot be written as leaderless in the metadata, so that no transaction includes them.
func (w *writability) apply(ctx context.Context, h *connection.Handle, topics []topicMetadata) {
	minInSync := readMinInSync(ctx, h, topics)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range topics {
		for i := range t.parts {
			p := &t.parts[i]
			s := w.suspects[connection.TopicPartition{Topic: t.name, Partition: int32(i)}]
			if p.leader < 0 {
				continue
			}
			p.unwritable = unwritable(p, minInSync[t.name], s, time.Now())
			if p.unwritable != nil {
				p.leader = -1
			}
		}
	}
}

// unwritable returns why a partition must stay out of transactions, or nil. minInSync is 0 if
// min.insync.replicas is unknown.
func unwritable(p *partitionMetadata, minInSync int, s suspect, now time.Time) error {
	refused := errors.Is(s.err, sarama.ErrNotEnoughReplicas) || errors.Is(s.err, sarama.ErrNotEnoughReplicasAfterAppend)
	switch {
	case p.inSync < min(minInSync, p.replicas), // Kafka 3.7 and later cap the minimum at the replica count.
		refused && p.inSync < minInSync:
		return fmt.Errorf("%d of %d replicas are in sync and %s is %d: %w", p.inSync, p.replicas, minInSyncKey, minInSync, sarama.ErrNotEnoughReplicas)
	case refused && minInSync == 0 && p.inSync < max(p.replicas, 2),
		!refused && s.err != nil && now.Sub(s.since) < suspectFor:
		return fmt.Errorf("an aborted transaction still waits for the partition: %s", s.err) //nolint:errorlint // it must not count as a new refusal
	}
	return nil
}

// readMinInSync reads min.insync.replicas of the topics that have a replica out of sync. It needs the
// DescribeConfigs permission.
func readMinInSync(ctx context.Context, h *connection.Handle, topics []topicMetadata) map[string]int {
	var resources []*sarama.ConfigResource
	for _, t := range topics {
		if slices.ContainsFunc(t.parts, func(p partitionMetadata) bool { return p.inSync < p.replicas }) {
			resources = append(resources, &sarama.ConfigResource{Type: sarama.TopicResource, Name: t.name, ConfigNames: []string{minInSyncKey}})
		}
	}
	if len(resources) == 0 {
		return nil
	}
	ctx, cancel := connection.WithOpenTimeout(ctx, h.Config, connection.AskTimeout, 1)
	defer cancel()
	req := connection.ConfigRequest(h.Config)
	req.Resources = resources
	resp, err := connection.Ask(ctx, h, (*sarama.Broker).DescribeConfigs, req)
	if err != nil {
		return nil
	}
	found := make(map[string]int, len(resp.Resources))
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Name == minInSyncKey {
				found[r.Name], _ = strconv.Atoi(c.Value) // 0 means unknown
			}
		}
	}
	return found
}
