package fetch

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

// remoteWait limits a read from tiered storage. It is below RequestTimeout.
const remoteWait = 8 * time.Second

var errWithheld = errors.New("the broker returned no records although the log has some; if the topic is tiered, check the remote storage and the broker's remote.fetch.max.wait.ms")

// newFetchRequest makes a request that waits that long for new records.
//
// A wait of zero is sent as MinBytes 0, not as MaxWaitTime 0. Kafka 3.7 cancels a read from
// tiered storage after MaxWaitTime (KIP-1018), and a cancelled read can leave the segment
// unreadable on that broker, so even the first request must allow enough time.
func newFetchRequest(isolation sarama.IsolationLevel, wait time.Duration, maxBytes int32) *sarama.FetchRequest {
	minBytes := int32(1)
	if wait == 0 {
		minBytes, wait = 0, remoteWait
	}
	return &sarama.FetchRequest{
		Version: 11, SessionEpoch: -1, Isolation: isolation,
		MinBytes: minBytes, MaxWaitTime: int32(wait / time.Millisecond), MaxBytes: maxBytes,
	}
}

// withheld reports an empty answer for an offset below the end of the log. If the request
// named one partition only, a remote read has timed out.
func withheld(p *part, from int64) bool {
	return errors.Is(p.Err, sarama.ErrNoError) && p.nothing() && from < stableEnd(p)
}

// Conn is a connection that leaves the records of fetch responses undecoded.
type Conn struct{ connection.Conn }

// NewConn does not connect yet.
func NewConn(config *sarama.Config, addr string) *Conn {
	wrap := func(c net.Conn) net.Conn { return &tap{Conn: c} }
	return &Conn{connection.Conn{Config: config, Addr: addr, Wrap: wrap}}
}

// fetch makes one fetch request.
func (c *Conn) fetch(ctx context.Context, within time.Duration, req *sarama.FetchRequest) (*fetched, error) {
	var resp *sarama.FetchResponse
	err := c.Do(ctx, within, func(b *sarama.Broker) (err error) {
		resp, err = b.Fetch(req)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &fetched{FetchResponse: resp, kept: c.Socket().(*tap).take()}, nil
}

// fetched is the response to a fetch.
type fetched struct {
	*sarama.FetchResponse
	kept *kept // nil: nothing
}

// part is what a response says of one partition.
type part struct {
	*sarama.FetchResponseBlock
	records []byte // as they came, in batches, the last of which may be cut off
	kept    *kept
	limit   int64 // Options.MaxDecompressedBatch
}

// limited sets the size to which one batch may decompress.
func (p *part) limited(limit int64) *part {
	p.limit = limit
	return p
}

// release says that nobody uses the records any more, nor anything that aliases them.
func (p *part) release() { p.kept.release() }

// part gives what is said of a partition, nil if nothing.
func (f *fetched) part(topic string, partition int32) *part {
	block := f.GetBlock(topic, partition)
	if block == nil {
		return nil
	}
	p := &part{FetchResponseBlock: block}
	if f.kept != nil {
		var ok bool
		if p.records, ok = f.kept.records[connection.TopicPartition{Topic: topic, Partition: partition}]; ok {
			p.kept = f.kept
		}
	}
	return p
}

// nothing says that there are no records in it, not even a piece of one.
func (p *part) nothing() bool {
	return len(p.records) == 0 && len(p.RecordsSet) == 0 && !p.Partial
}

// stableEnd is the last stable offset; brokers that know no transactions tell none.
func stableEnd(p *part) int64 {
	if p.LastStableOffset < 0 {
		return p.HighWaterMarkOffset
	}
	return p.LastStableOffset
}
