// Package logread has helpers for reading a partition's records outside the scheduler's own partition loop.
package logread

import (
	"context"
	"errors"
	"iter"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// These errors are returned by the function Next.
var (
	ErrEnd     = errors.New("the stream has ended")
	ErrTimeout = errors.New("timed out waiting for a batch")
)

// Next waits for the next batch of s, which the caller may release. It returns ErrEnd after the
// last batch of a stream that reads fixed ranges, ErrTimeout if timeout fires first, or the cause
// of a cancelled ctx. A nil timeout never fires. A failed fetch is reported in Batch.Err instead.
func Next(ctx context.Context, s kafkaio.Stream, timeout <-chan time.Time) (kafkaio.Batch, error) {
	select {
	case b, open := <-s.Batches():
		if !open {
			return b, ErrEnd
		}
		return b, nil
	case <-timeout:
		return kafkaio.Batch{}, ErrTimeout
	case <-ctx.Done():
		return kafkaio.Batch{}, context.Cause(ctx)
	}
}

// Batches yields the batches of s, and closes s when the loop ends. A batch and its records are valid
// only for one iteration. If ctx is cancelled, the last iteration has a nil batch and the cause.
func Batches(ctx context.Context, s kafkaio.Stream) iter.Seq2[*kafkaio.Batch, error] {
	return batches(s, func() (kafkaio.Batch, error) { return Next(ctx, s, nil) })
}

func batches(s kafkaio.Stream, next func() (kafkaio.Batch, error)) iter.Seq2[*kafkaio.Batch, error] {
	return func(yield func(*kafkaio.Batch, error) bool) {
		defer s.Close()
		var b kafkaio.Batch
		for more := true; more; b.GiveBack() {
			var err error
			b, err = next()
			if err != nil {
				if !errors.Is(err, ErrEnd) {
					yield(nil, err)
				}
				return
			}
			more = yield(&b, nil)
		}
	}
}

// Below returns the records of a batch whose offsets are less than end.
func Below(records []delay.Record, end int64) []delay.Record {
	for len(records) > 0 && records[len(records)-1].Offset >= end {
		records = records[:len(records)-1]
	}
	return records
}

// maxGap is the largest distance between two wanted offsets that Ranges puts into one range. Reading that many unwanted records
// costs less than another fetch request.
const maxGap = 1000

// Ranges merges ascending offsets into ranges to fetch. Each Range.Only shares its memory with offsets.
func Ranges(offsets []int64) []kafkaio.Range {
	var ranges []kafkaio.Range
	start := 0
	for i, at := range offsets {
		if end := i + 1; end == len(offsets) || offsets[end]-at > maxGap {
			ranges = append(ranges, kafkaio.Range{From: offsets[start], Below: at + 1, Only: offsets[start:end:end]})
			start = end
		}
	}
	return ranges
}
