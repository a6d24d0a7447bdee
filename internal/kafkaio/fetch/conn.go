package fetch

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/tiered"
	"delay-scheduler/internal/kafkaio/connection"
)

// remoteWait is how long a broker may take to read from tiered storage. It must be below connection.RequestTimeout.
const remoteWait = 8 * time.Second

var errWithheld = tiered.ErrWithheld

// newFetchRequest returns a fetch request that waits up to maxWait for new records.
//
// If maxWait is zero, the request gets MinBytes 0, so the broker answers at once, but still a long MaxWaitTime.
// Kafka 3.7 cancels a read from tiered storage after MaxWaitTime (KIP-1018), and one cancelled read can leave the segment
// unreadable on that broker.
func newFetchRequest(isolation sarama.IsolationLevel, maxWait time.Duration, maxBytes int32) *sarama.FetchRequest {
	minBytes := int32(1)
	if maxWait == 0 {
		minBytes = 0
		maxWait = remoteWait
	}
	return &sarama.FetchRequest{
		Version: 11, SessionEpoch: -1, Isolation: isolation,
		MinBytes: minBytes, MaxWaitTime: int32(maxWait / time.Millisecond), MaxBytes: maxBytes,
	}
}

// withheld reports whether the broker returned no records although the log has some at the requested offset.
// For a request that named only one partition, that means that a read from tiered storage timed out or is over its quota.
func withheld(p *partitionData, from int64) bool {
	return errors.Is(p.Err, sarama.ErrNoError) && p.empty() && from < stableEnd(p)
}

// Conn is a connection that leaves the records of fetch responses undecoded.
type Conn struct{ *connection.Conn }

func (c Conn) fetch(ctx context.Context, within time.Duration, req *sarama.FetchRequest) (*response, error) {
	var socket *interceptor
	var resp *sarama.FetchResponse
	err := c.Do(ctx, within, func(b *sarama.Broker) (_ any, err error) {
		socket = c.Wrapped(func(raw net.Conn) net.Conn { return &interceptor{Conn: raw} }).(*interceptor)
		resp, err = b.Fetch(req)
		return resp, err
	})
	if err != nil {
		return nil, err
	}
	if resp.ThrottleTime > 0 && len(resp.Blocks) == 0 {
		c.FetchRefused(resp.ThrottleTime)
	}
	return &response{FetchResponse: resp, buffer: socket.take()}, nil
}

type response struct {
	*sarama.FetchResponse
	buffer      *responseBuffer // the raw records, which were removed before sarama decoded the response; may be nil
	incremental bool            // the response belongs to a fetch session (KIP-227), so it omits unchanged partitions

	skipTransactions bool // see Options.SkipTransactions
}

type partitionData struct {
	*sarama.FetchResponseBlock
	records []byte // raw batches; the last may be partial
	buffer  *responseBuffer
	limit   int64 // most decompressed bytes that one batch may have

	skipTransactions bool // see Options.SkipTransactions
}

func (p *partitionData) withLimit(limit int64) *partitionData {
	p.limit = limit
	return p
}

// release gives up this partition's share of the response buffer, so that the buffer can be reused. Records decoded from it
// must not be used afterwards. p may be nil.
func (p *partitionData) release() {
	if p != nil {
		p.buffer.release()
	}
}

// onRelease registers a callback that runs once no partition uses this response's buffer any more. f may be nil.
func (f *response) onRelease(released func()) {
	if f == nil || f.buffer == nil || len(f.buffer.records) == 0 {
		released()
		return
	}
	f.buffer.released = released
}

// partition returns one partition's data, or nil if the response omits the partition.
func (f *response) partition(topic string, partition int32) *partitionData {
	block := f.GetBlock(topic, partition)
	if block == nil {
		return nil
	}
	p := &partitionData{FetchResponseBlock: block, skipTransactions: f.skipTransactions}
	if f.buffer != nil {
		var ok bool
		if p.records, ok = f.buffer.records[connection.TopicPartition{Topic: topic, Partition: partition}]; ok {
			p.buffer = f.buffer
		}
	}
	return p
}

// empty reports whether the response has no record bytes, not even a partial batch.
func (p *partitionData) empty() bool {
	return len(p.records) == 0 && len(p.RecordsSet) == 0 && !p.Partial
}

// inTransaction reports whether the partition has an open transaction. p may be nil.
func (p *partitionData) inTransaction() bool { return p != nil && stableEnd(p) < p.HighWaterMarkOffset }

// stableEnd is the last stable offset, or the high watermark if the broker has no transactions or the reader skips them.
func stableEnd(p *partitionData) int64 {
	if p.LastStableOffset < 0 || p.skipTransactions {
		return p.HighWaterMarkOffset
	}
	return p.LastStableOffset
}
