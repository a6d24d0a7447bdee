package pending

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// rangeGap is the most offsets that are read in vain to save a request.
const rangeGap = 1000

var errTruncated = errors.New("the log was truncated while it was read: try again")

// Log reads partitions with read_committed isolation. A kafka.Fetcher is one.
type Log interface {
	OpenLog(topic string, partition int32, id offset.TopicID, from int64) scheduler.Stream
	Recall(topic string, partition int32, id offset.TopicID, ranges []scheduler.Range) scheduler.Stream
}

// batchFunc gets the next records and the offset after them, and returns false to stop. The records
// are valid only during the call.
type batchFunc func(records []delay.Record, next int64) bool

// read reads the offsets from <= o < end, and returns how far it came.
func (p *Partition) read(ctx context.Context, log Log, from, end int64, take batchFunc) (int64, error) {
	if from >= end {
		return from, nil
	}
	return p.drain(ctx, log.OpenLog(p.topic, p.number, p.id, from), from, end, take)
}

// fetch reads the records at ascending offsets until take returns false. It skips deleted records.
func (p *Partition) fetch(ctx context.Context, log Log, offsets []int64, take func(*delay.Record) bool) error {
	if len(offsets) == 0 {
		return nil
	}
	var ranges []scheduler.Range
	start := 0
	for i, o := range offsets {
		if i == len(offsets)-1 || offsets[i+1]-o > rangeGap {
			ranges = append(ranges, scheduler.Range{From: offsets[start], Below: o + 1, Only: offsets[start : i+1]})
			start = i + 1
		}
	}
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

func (p *Partition) drain(ctx context.Context, stream scheduler.Stream, next, end int64, take batchFunc) (int64, error) {
	defer stream.Close()
	for more := true; more && next < end; {
		select {
		case <-ctx.Done():
			return next, fmt.Errorf("read %s at offset %d: %w", p, next, context.Cause(ctx))
		case b, open := <-stream.Batches():
			if b.Truncated {
				b.Err = errTruncated
			}
			if b.Err != nil {
				return next, fmt.Errorf("read %s at offset %d: %w", p, next, b.Err)
			}
			if !open {
				return end, nil
			}
			records := b.Records
			for len(records) > 0 && records[len(records)-1].Offset >= end {
				records = records[:len(records)-1]
			}
			next = min(max(b.Next, next), end)
			more = take(records, next)
			b.GiveBack()
		}
	}
	return next, nil
}

// clone copies a record out of its fetch buffer.
func clone(rec *delay.Record) *delay.Record {
	c := *rec
	c.Key, c.Value, c.Headers = slices.Clone(rec.Key), slices.Clone(rec.Value), slices.Clone(rec.Headers)
	for i, h := range c.Headers {
		c.Headers[i] = delay.Header{Key: slices.Clone(h.Key), Value: slices.Clone(h.Value)}
	}
	return &c
}
