package progresslog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

const (
	// responseAllowance is how much longer than the broker's timeout a write waits, so that the broker's own error can arrive.
	responseAllowance = 500 * time.Millisecond
	// avoidFor is how long writes prefer other partitions of the progress topic after a write to one has failed.
	avoidFor = 30 * time.Second
)

type failures struct {
	mu sync.Mutex
	at map[int32]time.Time
}

func (f *failures) add(partition int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.at == nil {
		f.at = map[int32]time.Time{}
	}
	f.at[partition] = time.Now()
}

// choose picks the partition of the progress topic to write to.
// Beginning at index start, it takes the first that has a leader and has not failed lately, or else the one whose failure is oldest.
func (f *failures) choose(v *view, start uint32) (best int32, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := uint32(len(v.topic.Partitions))
	for i := range n {
		p := int32((start%n + i) % n)
		if _, led := v.leader(p); !led {
			continue
		}
		if time.Since(f.at[p]) > avoidFor {
			return p, true
		}
		if !ok || f.at[p].Before(f.at[best]) {
			best = p
			ok = true
		}
	}
	return best, ok
}

// AppendProgress writes one record to the progress topic and returns its address. See progresslog.Log.AppendProgress.
func (l *Log) AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (offset.Address, error) {
	ctx, cancel := l.scope(ctx)
	defer cancel()
	// Derive the preferred partition from the source partition, so that one source partition's progress records normally stay
	// together and can be read from one broker.
	at, err := l.append(ctx, crc32.ChecksumIEEE([]byte(source))+uint32(partition), key, value)
	if err != nil {
		countError(l.metrics.writeErrors, err)
		return offset.Address{}, fmt.Errorf("write progress to topic %s: %w", l.opts.Topic, withFix(err, "Write"))
	}
	l.metrics.recordsWritten.Inc()
	l.metrics.bytesWritten.Add(float64(len(key) + len(value)))
	if l.opts.Topic != l.opts.DefaultTopic {
		at.Topic = l.opts.Topic
	}
	return at, nil
}

func (l *Log) append(ctx context.Context, start uint32, key, value []byte) (at offset.Address, err error) {
	// Give the first attempt a short timeout: if its partition is slow, a retry on another partition may succeed at once.
	if at, err = l.tryAppend(ctx, time.Time{}, l.opts.ProduceTimeout/4, start, key, value); err == nil {
		return at, nil
	}
	for _, pause := range retryPauses {
		after := time.Now()
		if !wait.Sleep(ctx, pause) {
			break
		}
		at, again := l.tryAppend(ctx, after, l.opts.ProduceTimeout, start, key, value)
		if again == nil || Refused(again) {
			return at, again
		}
		if ctx.Err() == nil {
			err = again
		}
	}
	return at, interrupted(ctx, err)
}

// tryAppend makes one attempt to write a record. It uses only metadata that is newer than the given time.
func (l *Log) tryAppend(ctx context.Context, after time.Time, timeout time.Duration, start uint32, key, value []byte) (at offset.Address, err error) {
	v, err := l.metadata.get(ctx, l.opts.Topic, after, false)
	if err == nil && v.missing() && !after.IsZero() {
		if v, err = l.metadata.get(ctx, l.opts.Topic, after, true); err == nil {
			err = v.doubt
		}
	}
	if err == nil {
		err = v.usable()
	}
	if err != nil {
		return at, err
	}
	var ok bool
	if at.Partition, ok = l.failures.choose(v, start); !ok {
		return at, errors.New("no partition has a leader")
	}
	addr, _ := v.leader(at.Partition)
	err = l.writers.Borrow(ctx, addr, timeout, func(ctx context.Context, c *connection.Conn) (err error) {
		at.Offset, err = l.produce(ctx, c, at.Partition, timeout, key, value)
		return err
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		l.failures.add(at.Partition)
	}
	return at, err
}

func (l *Log) produce(ctx context.Context, c *connection.Conn, partition int32, timeout time.Duration, key, value []byte) (int64, error) {
	now := time.Now().Truncate(time.Millisecond)
	// The request has the configured timeout even if this attempt waits less, because Azure Event Hubs refuses a short one.
	req := &sarama.ProduceRequest{Version: 7, RequiredAcks: sarama.WaitForAll, Timeout: int32(l.opts.ProduceTimeout.Milliseconds())}
	req.AddBatch(l.opts.Topic, partition, &sarama.RecordBatch{
		Version: 2, FirstTimestamp: now, MaxTimestamp: now, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		Records: []*sarama.Record{{Key: key, Value: value}},
	})
	var resp *sarama.ProduceResponse
	if err := c.Do(ctx, timeout+responseAllowance, connection.Call((*sarama.Broker).Produce, req, &resp)); err != nil {
		return 0, err
	}
	block := resp.GetBlock(l.opts.Topic, partition)
	if block == nil {
		return 0, sarama.ErrIncompleteResponse
	}
	if err := connection.CodeError(block.Err); err != nil || block.Offset < 0 {
		return 0, fmt.Errorf("partition %d: %w", partition, cmp.Or[error](err, sarama.ErrIncompleteResponse))
	}
	return block.Offset, nil
}
