// Package refetch reads the records at given offsets of a partition, and says why any are gone.
// Replays and detail views need it because the incident store has no payloads.
package refetch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
)

// sparseRatio defines a sparse fetch: one whose offset range is more than this many times the number of wanted records. A
// sparse fetch lists the wanted offsets (Range.Only), so that the other records can be left out.
const sparseRatio = 4

// These are the reasons why a record is no longer in its topic.
const (
	WhyExpired   = "the record is no longer in the topic: retention has deleted it"
	WhyCompacted = "the record is no longer in the topic: it was compacted away or deleted"
	WhyRecreated = "the topic was deleted or recreated"
)

// ErrRecreated reports that the offsets belong to a topic that no longer exists.
var ErrRecreated = errors.New(WhyRecreated)

// Reader fetches records of one partition by offset. It calls its callbacks on the caller's goroutine.
type Reader struct {
	Records       kafkaio.Recaller
	Topic         string
	Partition     int32
	TopicID       offset.TopicID
	Timeout       time.Duration // limits the wait for each batch
	ErrNoResponse error         // returned if Timeout passes without a batch or a fetch error
	// Recreated reports whether the topic was deleted or recreated. It is called after a fetch error.
	Recreated func(ctx context.Context) (bool, error)
	// Read calls either Found or Missing for each requested offset, in order. Found may keep the record.
	Found   func(ctx context.Context, rec *delay.Record) error
	Missing func(offset int64, why string)
}

// Read fetches the records at the given ascending offsets. Nearby offsets share a fetch, unless the parameter "exactly"
// is true. If a shared fetch lacks a wanted record, Read fetches that offset alone to confirm that the record is gone.
func (r *Reader) Read(ctx context.Context, offsets []int64, exactly bool) error {
	stream := r.Records.Recall(r.Topic, r.Partition, r.TopicID, rangesOf(offsets, exactly))
	defer stream.Close()
	for len(offsets) > 0 {
		b, err := r.nextBatch(ctx, stream)
		if err != nil {
			return err
		}
		if offsets, err = r.match(ctx, offsets, b, exactly); err != nil {
			return err
		}
	}
	return nil
}

// nextBatch waits for the next batch without a fetch error. Streams retry by themselves, so an error is
// returned only after Timeout, unless an ACL is missing.
func (r *Reader) nextBatch(ctx context.Context, stream kafkaio.Stream) (*kafkaio.Batch, error) {
	limit := time.NewTimer(r.Timeout)
	defer limit.Stop()
	lastErr := r.ErrNoResponse
	for {
		b, err := logread.Next(ctx, stream, limit.C)
		switch {
		case err == nil && b.Err == nil:
			return &b, nil
		case errors.Is(b.Err, acl.ErrDenied):
			return nil, fmt.Errorf("refetch from partition %d: %w", r.Partition, b.Err)
		case err == nil, errors.Is(err, logread.ErrEnd):
			if recreated, err := r.Recreated(ctx); err == nil && recreated {
				return nil, ErrRecreated
			}
		case !errors.Is(err, logread.ErrTimeout):
			return nil, err
		}
		if err != nil {
			return nil, fmt.Errorf("refetch from partition %d: %w", r.Partition, lastErr)
		}
		lastErr = b.Err
	}
}

// match calls Found or Missing for the offsets that a batch covers, and returns the remaining offsets.
func (r *Reader) match(ctx context.Context, offsets []int64, b *kafkaio.Batch, exactly bool) ([]int64, error) {
	records := b.Records
	for len(offsets) > 0 && offsets[0] < b.Next {
		at := offsets[0]
		for len(records) > 0 && records[0].Offset < at {
			records = records[1:]
		}
		n := 1
		var err error
		if len(records) > 0 && records[0].Offset == at {
			err = r.Found(ctx, &records[0])
		} else {
			below := b.Next
			if len(records) > 0 {
				below = records[0].Offset
			}
			for n < len(offsets) && offsets[n] < below {
				n++
			}
			err = r.absent(ctx, offsets[:n], b.LogStart, exactly)
		}
		if err != nil {
			return nil, err
		}
		offsets = offsets[n:]
	}
	return offsets, nil
}

// absent handles wanted offsets for which a fetch returned no record. It reports an offset as missing if the
// offset is below the log start or was already fetched alone. It fetches each of the other offsets again, alone.
func (r *Reader) absent(ctx context.Context, offsets []int64, logStart int64, exactly bool) error {
	for len(offsets) > 0 && offsets[0] < logStart {
		r.Missing(offsets[0], WhyExpired)
		offsets = offsets[1:]
	}
	if len(offsets) > 0 && !exactly {
		return r.Read(ctx, offsets, true)
	}
	for _, at := range offsets {
		r.Missing(at, WhyCompacted)
	}
	return nil
}

// rangesOf merges nearby offsets into ranges to fetch. If the parameter "exactly" is true, each offset gets its own range.
func rangesOf(offsets []int64, exactly bool) (ranges []kafkaio.Range) {
	if exactly {
		for _, at := range offsets {
			ranges = append(ranges, kafkaio.Range{From: at, Below: at + 1, Exact: true})
		}
		return ranges
	}
	ranges = logread.Ranges(slices.Clone(offsets)) // Clone, because the fetch stream keeps the slice.
	for i, r := range ranges {
		if r.Below-r.From <= sparseRatio*int64(len(r.Only)) {
			ranges[i].Only = nil
		}
	}
	return ranges
}
