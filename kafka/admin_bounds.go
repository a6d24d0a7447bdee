package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

// Bounds are a partition's log start offset, high watermark and last stable offset.
type Bounds struct{ Start, End, Stable int64 }

// AllBounds returns the Bounds of the topics' partitions, with three requests per broker. If one partition fails, its whole
// topic is left out, because totals over the remaining partitions would mislead. The second result has each omitted topic's
// error.
// Pass only topics that exist, because a broker may auto-create a missing one.
func (a *Admin) AllBounds(ctx context.Context, topics ...string) (all map[string]map[int32]Bounds, why map[string]error, err error) {
	return a.BoundsSince(ctx, time.Time{}, topics...)
}

// BoundsSince is like AllBounds, but Start is the first offset with a timestamp at or after since, or
// End if there is none.
func (a *Admin) BoundsSince(ctx context.Context, since time.Time, topics ...string) (all map[string]map[int32]Bounds, why map[string]error, err error) {
	all, why = map[string]map[int32]Bounds{}, map[string]error{}
	if len(topics) == 0 {
		return all, why, nil // Kafka would read an empty list as all topics.
	}
	m, err := a.lookup.Metadata(ctx, topics...)
	if err != nil {
		return nil, nil, fmt.Errorf("look up topics: %w", err)
	}
	byLeader := map[string][]connection.TopicPartition{}
	for _, name := range topics {
		t, ok := m.Topics[name]
		switch {
		case !ok || errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition):
			why[name] = ErrUnknownTopic
			continue
		case t.Err != nil && len(t.Partitions) == 0:
			why[name] = connection.WrapForbidden(t.Err)
			continue
		}
		all[name] = make(map[int32]Bounds, len(t.Partitions))
		for p, pm := range t.Partitions {
			if addr, ok := m.Brokers[pm.Leader]; ok {
				byLeader[addr] = append(byLeader[addr], connection.TopicPartition{Topic: name, Partition: p})
			} else {
				why[name] = fmt.Errorf("partition %d: %w", p, connection.ErrNoLeader)
			}
		}
	}
	for addr, keys := range byLeader {
		conn := connection.Conn{Config: a.conf, Addr: addr}
		boundsAt(ctx, &conn, startAt(since), keys, all, why)
		conn.Close()
	}
	for name := range why {
		delete(all, name)
	}
	return all, why, context.Cause(ctx)
}

func startAt(since time.Time) int64 {
	if since.IsZero() {
		return sarama.OffsetOldest
	}
	return max(0, since.UnixMilli())
}

// boundsAt reads the Bounds of partitions that have the same leader, and adds them to all; errors go into why, by topic.
// It requests Start, Stable and End in this order, so that Start <= Stable <= End holds under concurrent writes.
func boundsAt(ctx context.Context, conn *connection.Conn, start int64, keys []connection.TopicPartition, all map[string]map[int32]Bounds, why map[string]error) {
	for _, ask := range []struct {
		at        int64
		isolation sarama.IsolationLevel
		put       func(b *Bounds, offset int64)
	}{
		{start, sarama.ReadUncommitted, func(b *Bounds, o int64) { b.Start = o }},
		{sarama.OffsetNewest, sarama.ReadCommitted, func(b *Bounds, o int64) { b.Stable = o }},
		{sarama.OffsetNewest, sarama.ReadUncommitted, func(b *Bounds, o int64) {
			if b.End = o; b.Start < 0 { // No record is as recent as the requested start time.
				b.Start = o
			}
		}},
	} {
		req := sarama.NewOffsetRequest(conn.Config.Version)
		req.IsolationLevel = ask.isolation
		for _, p := range keys {
			req.AddBlock(p.Topic, p.Partition, ask.at, 1)
		}
		var resp *sarama.OffsetResponse
		err := conn.Do(ctx, connection.RequestTimeout, connection.Call((*sarama.Broker).GetAvailableOffsets, req, &resp))
		for _, p := range keys {
			offset, perr := connection.ListedOffset(resp, err, p)
			if perr != nil {
				why[p.Topic] = fmt.Errorf("partition %d: %w", p.Partition, connection.WrapForbidden(perr))
				continue
			}
			b := all[p.Topic][p.Partition]
			ask.put(&b, offset)
			all[p.Topic][p.Partition] = b
		}
		if err != nil {
			return // The broker does not answer, so skip the other requests.
		}
	}
}

// Bounds returns the bounds of all partitions of a topic, or ErrUnknownTopic.
func (a *Admin) Bounds(ctx context.Context, topic string) (map[int32]Bounds, error) {
	var all map[int32]Bounds
	err := retryTransient(ctx, func() error {
		t, brokers, err := a.topic(ctx, topic)
		if err != nil {
			return err
		}
		all, err = a.boundsOf(ctx, topic, t, brokers)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of topic %s: %w", topic, err)
	}
	return all, nil
}

func (a *Admin) boundsOf(ctx context.Context, topic string, t connection.TopicMetadata, brokers map[int32]string) (map[int32]Bounds, error) {
	byLeader := make(map[string][]int32)
	for p, pm := range t.Partitions {
		addr, ok := brokers[pm.Leader]
		if !ok {
			return nil, fmt.Errorf("partition %d: %w", p, connection.ErrNoLeader)
		}
		byLeader[addr] = append(byLeader[addr], p)
	}
	all := make(map[int32]Bounds, len(t.Partitions))
	for addr, partitions := range byLeader {
		conn := connection.Conn{Config: a.conf, Addr: addr}
		some, err := conn.ListBounds(ctx, topic, partitions...)
		conn.Close()
		if err != nil {
			return nil, err
		}
		for p, b := range some {
			all[p] = Bounds(b)
		}
	}
	return all, nil
}
