package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf16"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// maxTimestamp asks ListOffsets for the record with the greatest timestamp (KIP-734).
	maxTimestamp = -3
	// maxTimestampVersion is the first ListOffsets version that can ask for the greatest timestamp (Kafka 3.0). sarama
	// officially stops at version 6, but can send 7 because the encoding is the same. Older brokers would misread the query.
	maxTimestampVersion = 7
)

var (
	errNoBrokerClock = errors.New("the brokers do not report commit timestamps: this needs Apache Kafka 3.0 or later")
	// errNoCommitVisible means that Kafka returned no commit timestamp: no commit exists, or the latest is not replicated yet.
	errNoCommitVisible = connection.NotYet(errors.New("there is no commit yet, or the latest one is not replicated"))
)

// BrokerClock reads the brokers' time from the timestamp of the latest commit in the group's partition of
// __consumer_offsets. It needs the Describe permission on that topic.
type BrokerClock struct {
	admin *Admin
	group string
}

var _ kafkaio.Witness = (*BrokerClock)(nil)

// NewBrokerClock returns a clock for a group's coordinator. It does not connect yet.
func NewBrokerClock(o connection.Options, group string) (*BrokerClock, error) {
	admin, err := New(o)
	if err != nil {
		return nil, err
	}
	return &BrokerClock{admin, group}, nil
}

// Close closes the connection.
func (c *BrokerClock) Close() { c.admin.Close() }

// Stamped returns the broker's timestamp of the latest commit. It implements kafkaio.Witness.
func (c *BrokerClock) Stamped(ctx context.Context) (time.Time, error) {
	var at time.Time
	err := connection.Retry(ctx, func() (err error) {
		at, err = c.stamped(ctx)
		return err
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("read the last commit time of group %s: %w", c.group, connection.WrapForbidden(err))
	}
	return at, nil
}

func (c *BrokerClock) stamped(ctx context.Context) (time.Time, error) {
	h := c.admin.handle
	m, err := h.Cluster(ctx)
	if err != nil {
		return time.Time{}, err
	}
	t, err := m.Topic(connection.OffsetsTopic)
	switch {
	case errors.Is(err, connection.ErrUnknownTopic):
		return time.Time{}, errNoBrokerClock
	case err != nil:
		return time.Time{}, err
	}
	partition := groupPartition(c.group, len(t.Partitions))
	addr, err := m.Leader(connection.TopicPartition{Topic: connection.OffsetsTopic, Partition: partition})
	if err != nil {
		return time.Time{}, err
	}
	req := &sarama.OffsetRequest{Version: maxTimestampVersion}
	req.AddBlock(connection.OffsetsTopic, partition, maxTimestamp, 1)
	var resp *sarama.OffsetResponse
	if err := h.Do(ctx, addr, connection.RequestTimeout, connection.Call((*sarama.Broker).GetAvailableOffsets, req, &resp)); err != nil {
		return time.Time{}, err
	}
	block := resp.GetBlock(connection.OffsetsTopic, partition)
	switch {
	case req.Version < maxTimestampVersion: // sarama lowered the request's version to the broker's maximum
		return time.Time{}, errNoBrokerClock
	case block == nil:
		return time.Time{}, sarama.ErrIncompleteResponse
	case block.Err != sarama.ErrNoError:
		return time.Time{}, connection.CodeError(block.Err)
	case block.Timestamp < 0:
		return time.Time{}, errNoCommitVisible
	}
	return time.UnixMilli(block.Timestamp), nil
}

// groupPartition maps a group to its partition of __consumer_offsets, by Java's String.hashCode.
func groupPartition(group string, partitions int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(group)) {
		hash = 31*hash + int32(unit)
	}
	if hash == math.MinInt32 { // MinInt32 has no absolute value; Kafka uses 0.
		return 0
	}
	return max(hash, -hash) % int32(partitions)
}
