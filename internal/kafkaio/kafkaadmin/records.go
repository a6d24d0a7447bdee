package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/tiered"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
)

// NewFetcher returns a fetcher of the same cluster, for background work. It has no logs or metrics.
func (a *Admin) NewFetcher() (*fetch.Fetcher, error) {
	o := a.options
	o.Background = true
	return fetch.New(fetch.Options{Options: o}, zap.NewNop(), nil)
}

// FirstRecords reads the first record at or after an offset of each partition, and omits partitions
// without one. It returns partial results together with the first error.
func (a *Admin) FirstRecords(ctx context.Context, topic string, from map[int32]int64) (map[int32]delay.Record, error) {
	found := make(map[int32]delay.Record, len(from))
	why := a.EachFirstRecord(ctx, map[string]map[int32]int64{topic: from}, func(rec delay.Record) { found[rec.Partition] = rec })
	return found, why[topic]
}

// EachFirstRecord is like FirstRecords for many topics, whose partitions share requests. It returns the first error of each topic.
func (a *Admin) EachFirstRecord(ctx context.Context, from map[string]map[int32]int64, yield func(delay.Record)) (why map[string]error) {
	why = map[string]error{}
	if len(from) == 0 {
		return why // Kafka would read an empty list as all topics.
	}
	m, lookupErr := a.handle.Metadata(ctx, slices.Collect(maps.Keys(from))...)
	var partitions []connection.TopicPartition
	for topic, offsets := range from {
		err := lookupErr
		if err == nil {
			_, err = m.Topic(topic)
		}
		if err != nil {
			why[topic] = fmt.Errorf("look up topic %s: %w", topic, connection.Needs(err, acl.Read, acl.Topic, topic))
			continue
		}
		for p := range offsets {
			partitions = append(partitions, connection.TopicPartition{Topic: topic, Partition: p})
		}
	}
	fail := func(p connection.TopicPartition, err error) {
		err = fmt.Errorf("read %s/%d at offset %d: %w", p.Topic, p.Partition, from[p.Topic][p.Partition], connection.Needs(err, acl.Read, acl.Topic, p.Topic))
		why[p.Topic] = cmp.Or(why[p.Topic], err)
	}
	a.atLeaders(ctx, m, partitions, func(ctx context.Context, c *connection.Conn, led []connection.TopicPartition) error {
		return fetch.Conn{Conn: c}.FirstRecords(ctx, led, from, a.options.MaxDecompressedBatch, yield, fail)
	}, fail)
	return why
}

// ReadRecord reads one record. The error is ErrNoRecord if the offset is outside the log, or holds a transaction marker,
// belongs to an aborted or open transaction, or was compacted away. It waits up to a minute for tiered storage.
func (a *Admin) ReadRecord(ctx context.Context, topic string, partition int32, offset int64) (delay.Record, error) {
	var record delay.Record
	err := tiered.Retry(ctx, func() error {
		return connection.Retry(ctx, func() (err error) {
			record, err = a.readRecord(ctx, topic, partition, offset)
			return err
		})
	})
	if err != nil {
		return delay.Record{}, fmt.Errorf("read %s/%d at offset %d: %w", topic, partition, offset, connection.Needs(err, acl.Read, acl.Topic, topic))
	}
	return record, nil
}

func (a *Admin) readRecord(ctx context.Context, topic string, partition int32, offset int64) (record delay.Record, err error) {
	m, err := a.handle.Metadata(ctx, topic)
	if err != nil {
		return record, err
	}
	t, err := m.Topic(topic)
	if err != nil {
		return record, err
	}
	if _, ok := t.Partitions[partition]; !ok {
		return record, fmt.Errorf("no such partition: the topic has %d partitions, numbered from 0", len(t.Partitions))
	}
	at := connection.TopicPartition{Topic: topic, Partition: partition}
	addr, err := m.Leader(at)
	if err != nil {
		return record, err
	}
	err = a.handle.Borrow(ctx, addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) error {
		b, err := c.Bounds(ctx, at)
		if err != nil {
			return err
		}
		if offset < b.Start || offset >= b.Stable {
			return fmt.Errorf("%w: the log has offsets %d to %d", fetch.ErrNoRecord, b.Start, b.Stable-1)
		}
		record, err = fetch.Conn{Conn: c}.RecordAt(ctx, topic, partition, offset, a.options.MaxDecompressedBatch)
		return err
	})
	return record, err
}
