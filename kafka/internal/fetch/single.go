package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/kafka/internal/connection"
)

// SingleFetchBytes is the fetch size for reading one record. Brokers return the first batch whole even if it is larger.
const SingleFetchBytes = 64 << 10

// firstTries limits the fetches that FirstRecord spends on skipping transaction markers and aborted records.
const firstTries = 8

// singleTries is the number of attempts to read one record while the broker throttles or tiered storage times
// out. The first read from tiered storage is slow, because it also loads the segment's indexes.
const singleTries = 3

var errThrottled = errors.New("throttled by a broker quota: raise consumer_byte_rate (or request_percentage) for the Kafka user or client id")

// ErrNoRecord means that an offset holds no record that a consumer would see. Package kafka exports it.
var ErrNoRecord = errors.New("there is no record")

// RecordAt reads the committed record at an offset. limit bounds the decompressed batch.
func (c *Conn) RecordAt(ctx context.Context, topic string, partition int32, offset, limit int64) (delay.Record, error) {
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
func (c *Conn) UncommittedAt(ctx context.Context, topic string, partition int32, offset, limit int64) (delay.Record, error) {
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

// FirstRecord reads the first committed record at or after an offset, if there is one.
func (c *Conn) FirstRecord(ctx context.Context, topic string, partition int32, from, limit int64) (delay.Record, bool, error) {
	for range firstTries {
		part, err := c.fetchPartition(ctx, topic, partition, from, sarama.ReadCommitted, SingleFetchBytes)
		if err != nil {
			return delay.Record{}, false, err
		}
		page := decodePage(topic, partition, from, part.withLimit(limit), nil, 1) // A limit of 1 byte decodes only one batch.
		if len(page.records) > 0 {
			return clone.Records(page.records[:1])[0], true, nil
		}
		if page.next == from || page.next >= stableEnd(part) {
			return delay.Record{}, false, page.err // The error is nil at the end of the log.
		}
		from = page.next
	}
	return delay.Record{}, false, nil
}

var errNoBatch = errors.New("there is no batch")

func (c *Conn) batchAt(ctx context.Context, topic string, partition int32, offset int64) (*batch, error) {
	p, err := c.fetchPartition(ctx, topic, partition, offset, sarama.ReadUncommitted, SingleFetchBytes)
	if err != nil {
		return nil, err
	}
	for rest := p.records; ; {
		var b *batch
		if b, rest, err = nextBatch(rest); b == nil {
			return nil, cmp.Or(err, errNoBatch)
		}
		if b.last >= offset {
			return b, nil
		}
	}
}

func (c *Conn) fetchPartition(ctx context.Context, topic string, partition int32, from int64, isolation sarama.IsolationLevel, size int32) (*partitionData, error) {
	var failure error
	for range singleTries {
		req := newFetchRequest(isolation, 0, size)
		req.AddBlock(topic, partition, from, size, -1)
		resp, err := c.fetch(ctx, connection.RequestTimeout, req)
		if err != nil {
			return nil, err
		}
		p := resp.partition(topic, partition)
		switch {
		case p == nil && resp.ThrottleTime > 0:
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
