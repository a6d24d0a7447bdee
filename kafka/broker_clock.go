package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf16"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/scheduler"
)

const (
	// maxTimestamp asks ListOffsets for the record with the greatest timestamp (KIP-734).
	maxTimestamp = -3
	// maxTimestampVersion is the version of the request that knows it, of Kafka 3.0. It has the
	// form of the one before, which is the last that the library knows. An older broker would
	// take -3 for a time.
	maxTimestampVersion = 7
)

// errNoBrokerClock says that the brokers do not know how to tell the time of the newest record.
var errNoBrokerClock = errors.New("the brokers do not tell when a group committed: they are older than Kafka 3.0, or of another kind")

// Witness tells the brokers' time by that of the group's commits. It takes the right to
// describe their topic.
type Witness struct {
	admin *Admin
	group string
}

var _ scheduler.Witness = (*Witness)(nil)

// NewWitness connects to nothing yet.
func NewWitness(o Options, group string) (*Witness, error) {
	admin, err := NewAdmin(o)
	if err != nil {
		return nil, err
	}
	return &Witness{admin, group}, nil
}

// Close ends a question under way.
func (w *Witness) Close() { w.admin.Close() }

// Stamped implements scheduler.Witness.
func (w *Witness) Stamped(ctx context.Context) (time.Time, error) {
	at, err := w.stamped(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("ask when group %s last committed: %w", w.group, connection.WrapForbidden(err))
	}
	return at, nil
}

func (w *Witness) stamped(ctx context.Context) (time.Time, error) {
	t, brokers, err := w.admin.topic(ctx, connection.OffsetsTopic)
	switch {
	case errors.Is(err, ErrUnknownTopic):
		return time.Time{}, errNoBrokerClock
	case err != nil:
		return time.Time{}, err
	case len(t.Partitions) == 0:
		return time.Time{}, connection.ErrNoLeader
	}
	partition := groupPartition(w.group, len(t.Partitions))
	addr, ok := brokers[t.Partitions[partition].Leader]
	if !ok {
		return time.Time{}, connection.ErrNoLeader
	}
	conn := connection.Conn{Config: w.admin.conf, Addr: addr}
	defer conn.Close()
	req := &sarama.OffsetRequest{Version: maxTimestampVersion}
	req.AddBlock(connection.OffsetsTopic, partition, maxTimestamp, 1)
	var resp *sarama.OffsetResponse
	if err := conn.Do(ctx, connection.RequestTimeout, connection.Call((*sarama.Broker).GetAvailableOffsets, req, &resp)); err != nil {
		return time.Time{}, err
	}
	block := resp.GetBlock(connection.OffsetsTopic, partition)
	switch {
	case req.Version < maxTimestampVersion: // The library has lowered it to what the broker offers.
		return time.Time{}, errNoBrokerClock
	case block == nil:
		return time.Time{}, sarama.ErrIncompleteResponse
	case block.Err != sarama.ErrNoError:
		return time.Time{}, connection.CodeError(block.Err)
	case block.Timestamp < 0:
		return time.Time{}, errors.New("there is no commit yet")
	}
	return time.UnixMilli(block.Timestamp), nil
}

// groupPartition is the partition of OffsetsTopic that has a group's: by the hash that Java
// has for strings, which goes over UTF-16.
func groupPartition(group string, partitions int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(group)) {
		hash = 31*hash + int32(unit)
	}
	if hash == math.MinInt32 { // It has no positive counterpart.
		return 0
	}
	return max(hash, -hash) % int32(partitions)
}
