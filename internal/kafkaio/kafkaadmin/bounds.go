package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
)

// Bounds are a partition's log start offset, high watermark and last stable offset.
type Bounds struct{ Start, End, Stable int64 }

// AllBounds returns the Bounds of the topics' partitions, with three requests per broker. If one partition fails, its whole
// topic is left out, because totals over the remaining partitions would mislead. The second result has each omitted topic's
// error.
// Only a leader that has just moved is waited for, so that an offline partition does not delay the other topics.
func (a *Admin) AllBounds(ctx context.Context, topics ...string) (all map[string]map[int32]Bounds, why map[string]error, err error) {
	return a.BoundsSince(ctx, time.Time{}, topics...)
}

// BoundsSince is like AllBounds, but Start is the first offset with a timestamp at or after since, or
// End if there is none.
func (a *Admin) BoundsSince(ctx context.Context, since time.Time, topics ...string) (all map[string]map[int32]Bounds, why map[string]error, err error) {
	all = map[string]map[int32]Bounds{}
	why = map[string]error{}
	_ = connection.Retry(ctx, func() (moved error) { // The errors are in err and why.
		err = a.addBounds(ctx, startAt(since), topics, all, why)
		if err != nil {
			return nil //nolint:nilerr // no broker answers
		}
		topics = nil
		for name, cause := range why {
			if connection.Temporary(cause) && errors.As(cause, new(sarama.KError)) {
				topics = append(topics, name)
				moved = cause
			}
		}
		return moved
	})
	if err != nil {
		return nil, nil, fmt.Errorf("look up topics: %w", err)
	}
	return all, why, context.Cause(ctx)
}

// addBounds makes one attempt, and puts each topic either in all or in why.
func (a *Admin) addBounds(ctx context.Context, start int64, topics []string, all map[string]map[int32]Bounds, why map[string]error) error {
	if len(topics) == 0 {
		return nil // Kafka would read an empty list as all topics.
	}
	m, err := a.handle.Metadata(ctx, topics...)
	if err != nil {
		return err
	}
	var partitions []connection.TopicPartition
	for _, name := range topics {
		if _, err := m.Topic(name); err != nil {
			why[name] = connection.Needs(err, acl.Describe, acl.Topic, name)
			continue
		}
		delete(why, name)
		all[name] = map[int32]Bounds{}
		partitions = append(partitions, partitionsOf(m, name)...)
	}
	fail := func(p connection.TopicPartition, err error) {
		why[p.Topic] = fmt.Errorf("partition %d: %w", p.Partition, connection.WrapForbidden(err))
	}
	a.atLeaders(ctx, m, partitions, func(ctx context.Context, c *connection.Conn, led []connection.TopicPartition) error {
		found, failed, err := c.ListBounds(ctx, start, led)
		for p, b := range found {
			all[p.Topic][p.Partition] = Bounds(b)
		}
		for p, err := range failed {
			fail(p, err)
		}
		return err
	}, fail)
	for name := range why {
		delete(all, name)
	}
	return nil
}

func startAt(since time.Time) int64 {
	if since.IsZero() {
		return sarama.OffsetOldest
	}
	return max(0, since.UnixMilli())
}

// Bounds returns the bounds of all partitions of a topic, or ErrUnknownTopic.
func (a *Admin) Bounds(ctx context.Context, topic string) (map[int32]Bounds, error) {
	var bounds map[int32]Bounds
	err := connection.Retry(ctx, func() (err error) {
		bounds, err = a.boundsOnce(ctx, topic)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of topic %s: %w", topic, err)
	}
	return bounds, nil
}

func (a *Admin) boundsOnce(ctx context.Context, topic string) (map[int32]Bounds, error) {
	all := map[string]map[int32]Bounds{}
	why := map[string]error{}
	if err := a.addBounds(ctx, sarama.OffsetOldest, []string{topic}, all, why); err != nil {
		return nil, err
	}
	return all[topic], why[topic]
}
