package pending

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
)

var errTruncated = errors.New("the log was truncated while it was read: try again")

// Log reads partitions with read_committed isolation. *fetch.Fetcher implements it.
type Log interface {
	OpenLog(topic string, partition int32, id offset.TopicID, from int64) kafkaio.Stream
	ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position, skipTo func(int64) int64) kafkaio.Stream
	Recall(topic string, partition int32, id offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream
}

// batchFunc is a callback that receives a batch of records and the offset after them. It returns false
// to stop the read. The records are valid only during the call.
type batchFunc func(records []delay.Record, next int64) bool

// read calls the function take with the records at offsets [from, end), and returns the offset that it reached.
func (p *Partition) read(ctx context.Context, log Log, from, end int64, take batchFunc) (int64, error) {
	if from >= end {
		return from, nil
	}
	return p.drain(ctx, log.OpenLog(p.topic, p.number, p.id, from), from, end, take)
}

// fetch calls the function take with the record at each of the ascending offsets, until it returns
// false. Deleted records are skipped.
func (p *Partition) fetch(ctx context.Context, log Log, offsets []int64, take func(*delay.Record) bool) error {
	if len(offsets) == 0 {
		return nil
	}
	ranges := logread.Ranges(offsets)
	stream := log.Recall(p.topic, p.number, p.id, ranges)
	_, err := p.drain(ctx, stream, offsets[0], ranges[len(ranges)-1].Below, func(records []delay.Record, _ int64) bool {
		for i := range records {
			if _, wanted := slices.BinarySearch(offsets, records[i].Offset); wanted && !take(&records[i]) {
				return false
			}
		}
		return true
	})
	return err
}

func (p *Partition) drain(ctx context.Context, stream kafkaio.Stream, next, end int64, take batchFunc) (int64, error) {
	for b, err := range logread.UntilFailure(ctx, stream) {
		if err == nil && b.Truncated {
			err = errTruncated
		}
		if err != nil {
			return next, fmt.Errorf("read %s at offset %d: %w", p, next, err)
		}
		next = min(max(b.Next, next), end)
		if !take(logread.Below(b.Records, end), next) || next == end {
			return next, nil
		}
	}
	return end, nil
}
