package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/kafkaio/connection"
)

// SingleFetchBytes is the fetch size for reading one record. Brokers return the first batch whole even if it is larger.
const SingleFetchBytes = 64 << 10

// firstTries limits the fetches that FirstRecord spends on skipping transaction markers and aborted records.
const firstTries = 8

// singleTries is the number of attempts to read one record while the broker throttles or tiered storage times
// out. The first read from tiered storage is slow, because it also loads the segment's indexes.
const singleTries = 3

var errThrottled = errors.New("throttled by a broker quota: raise consumer_byte_rate (or request_percentage) for the Kafka user or client id")

// ErrNoRecord means that an offset holds no record that a consumer would see.
var ErrNoRecord = errors.New("there is no record")

// RecordAt reads the committed record at an offset. limit bounds the decompressed batch.
func (c Conn) RecordAt(ctx context.Context, topic string, partition int32, offset, limit int64) (delay.Record, error) {
	part, err := c.fetchPartition(ctx, topic, partition, offset, sarama.ReadCommitted, SingleFetchBytes)
	if err != nil {
		return delay.Record{}, err
	}
	page := decodePage(topic, partition, offset, part.withLimit(limit), nil, 1)
	if len(page.records) > 0 && page.records[0].Offset == offset {
		return clone.Records(page.records[:1])[0], nil
	}
	if page.next == offset && page.err != nil {
		return delay.Record{}, page.err
	}
	return delay.Record{}, fmt.Errorf("%w: a transaction marker, an aborted record, or compacted away", ErrNoRecord)
}

// Errors of UncommittedAt.
var (
	ErrOutOfRange error = sarama.ErrOffsetOutOfRange
	ErrNotVisible       = errors.New("the offset is not below the leader's high watermark yet")
)

// oneBatchBytes is a fetch size so small that brokers return little more than the first batch, which they always send whole.
const oneBatchBytes = 1 << 10

// UncommittedAt reads the record at an offset with read_uncommitted isolation, so an open transaction does not hide it. The
// record points into the fetch response. ErrNoRecord means that the log has no record there, or one that cannot be decoded.
func (c Conn) UncommittedAt(ctx context.Context, topic string, partition int32, offset, limit int64) (delay.Record, error) {
	part, err := c.fetchPartition(ctx, topic, partition, offset, sarama.ReadUncommitted, oneBatchBytes)
	if err != nil {
		return delay.Record{}, err
	}
	part.AbortedTransactions = nil
	switch page := decodePage(topic, partition, offset, part.withLimit(limit), nil, 1); {
	case len(page.records) > 0 && page.records[0].Offset == offset:
		return page.records[0], nil
	case page.next > offset:
		return delay.Record{}, fmt.Errorf("%w: a transaction marker, or compacted away", ErrNoRecord)
	case page.err != nil:
		return delay.Record{}, fmt.Errorf("%w: %w", ErrNoRecord, page.err)
	}
	return delay.Record{}, ErrNotVisible
}

// partitionsPerFetch bounds a response of FirstRecords to about 4 MiB.
const partitionsPerFetch = 64

// FirstRecords calls yield with the first committed record at or after the offset of each partition, if there is one, or else
// failed with the partition's error. It returns an error if the broker does not answer.
func (c Conn) FirstRecords(ctx context.Context, partitions []connection.TopicPartition, from map[string]map[int32]int64, limit int64,
	yield func(delay.Record), failed func(connection.TopicPartition, error),
) error {
	for chunk := range slices.Chunk(partitions, partitionsPerFetch) {
		req := newFetchRequest(sarama.ReadCommitted, 0, partitionsPerFetch*SingleFetchBytes)
		for _, at := range chunk {
			req.AddBlock(at.Topic, at.Partition, from[at.Topic][at.Partition], SingleFetchBytes, -1)
		}
		resp, err := c.fetch(ctx, connection.RequestTimeout, req)
		if connection.IsTransport(err) {
			return err
		}
		for _, at := range chunk {
			rec, found, err := c.firstRecord(ctx, at, from[at.Topic][at.Partition], limit, resp.usable(at))
			switch {
			case connection.IsTransport(err):
				return err
			case err != nil:
				failed(at, err)
			case found:
				yield(rec)
			}
		}
	}
	return nil
}

// usable returns a partition's data if it begins with a whole batch, and otherwise nil. Only a response's first batch is sure to
// be whole. f may be nil.
func (f *response) usable(at connection.TopicPartition) *partitionData {
	if f == nil {
		return nil
	}
	part := f.partition(at.Topic, at.Partition)
	if part == nil {
		return nil
	}
	if b, _, _ := nextBatch(part.records); b == nil {
		return nil
	}
	return part
}

// firstRecord reads the first committed record at or after an offset, if there is one. part is the result of a fetch from that
// offset, or nil.
func (c Conn) firstRecord(ctx context.Context, at connection.TopicPartition, from, limit int64, part *partitionData) (_ delay.Record, found bool, err error) {
	for range firstTries {
		if part == nil {
			if part, err = c.fetchPartition(ctx, at.Topic, at.Partition, from, sarama.ReadCommitted, SingleFetchBytes); err != nil {
				return delay.Record{}, false, err
			}
		}
		page := decodePage(at.Topic, at.Partition, from, part.withLimit(limit), nil, 1) // A limit of 1 byte decodes only one batch.
		if len(page.records) > 0 {
			return clone.Records(page.records[:1])[0], true, nil
		}
		if page.next == from || page.next >= stableEnd(part) {
			return delay.Record{}, false, page.err // The error is nil at the end of the log.
		}
		from = page.next
		part = nil
	}
	return delay.Record{}, false, nil
}

var errNoBatch = errors.New("there is no batch")

func (c Conn) batchAt(ctx context.Context, topic string, partition int32, offset int64) (*batch, error) {
	p, err := c.fetchPartition(ctx, topic, partition, offset, sarama.ReadUncommitted, SingleFetchBytes)
	if err != nil {
		return nil, err
	}
	for rest := p.records; ; {
		var b *batch
		b, rest, err = nextBatch(rest)
		if b == nil {
			return nil, cmp.Or(err, errNoBatch)
		}
		if b.last >= offset {
			return b, nil
		}
	}
}

func (c Conn) fetchPartition(ctx context.Context, topic string, partition int32, from int64, isolation sarama.IsolationLevel, size int32) (*partitionData, error) {
	var failure error
	for range singleTries {
		req := newFetchRequest(isolation, 0, size)
		req.AddBlock(topic, partition, from, size, -1)
		resp, err := c.fetch(ctx, connection.RequestTimeout, req)
		if err != nil {
			return nil, err
		}
		p := resp.partition(topic, partition)
		refused := p == nil && resp.ThrottleTime > 0
		switch {
		case refused && c.SharesQuota():
			err := c.BorrowForFetch(ctx, connection.RequestTimeout, func(ctx context.Context, other *connection.Conn) (err error) {
				p, err = Conn{other}.fetchPartition(ctx, topic, partition, from, isolation, size)
				return err
			})
			return p, err
		case refused:
			failure = errThrottled
		case p == nil:
			return nil, sarama.ErrIncompleteResponse
		case withheld(p, from):
			failure = errWithheld
		default:
			return p, connection.CodeError(p.Err)
		}
	}
	return nil, failure
}
