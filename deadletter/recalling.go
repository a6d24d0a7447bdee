package deadletter

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// recallGap is how many offsets may lie between two that are wanted, for both to be read
	// in one go.
	recallGap = 1000
	// recallSparse is how many offsets there have to be for each that is wanted before the
	// wanted ones are listed.
	recallSparse = 4
)

// Why records are not there any more.
const (
	whyExpired   = "the record is no longer in the topic: retention has deleted it"
	whyCompacted = "the record is no longer in the topic: it was compacted away or deleted"
	whyRemade    = "the topic was deleted or recreated"
)

var errRemade = errors.New(whyRemade)

// recalling reads the records of incidents from their topic again.
type recalling struct {
	cluster  Cluster
	patience time.Duration
	log      Log
	// take gets the records that are there, and missing the others, in order. What take gets
	// may be kept.
	take    func(ctx context.Context, i Item, rec *delay.Record) error
	missing func(i Item, why string)
}

// remade says that a topic is not the one any more that it was. Where there are no ids, that
// cannot be seen.
func (c Cluster) remade(ctx context.Context, log Log) (bool, error) {
	facts, err := c.Topics.Look(ctx, log.Topic)
	now, untold := facts[log.Topic], offset.TopicID{}
	return now.Missing || now.ID != untold && log.TopicID != untold && now.ID != log.TopicID, err
}

// read reads items, which ascend. Only a fetch exactly at an offset proves that nothing is
// there, so what is missing is asked for once more, exactly. The error is errRemade if the
// topic is another one.
func (r *recalling) read(ctx context.Context, items []Item, exactly bool) error {
	stream := r.cluster.Records.Recall(r.log.Topic, r.log.Partition, r.log.TopicID, rangesOf(items, exactly))
	defer stream.Close()
	for len(items) > 0 {
		b, err := r.batch(ctx, stream)
		if err != nil {
			return err
		}
		if items, err = r.match(ctx, items, b, exactly); err != nil {
			return err
		}
	}
	return nil
}

// batch waits for records. Streams get over trouble by themselves, so it is told only when
// that takes too long.
func (r *recalling) batch(ctx context.Context, stream scheduler.Stream) (*scheduler.Batch, error) {
	limit := time.NewTimer(r.patience)
	defer limit.Stop()
	trouble := ErrBrokers
	for {
		select {
		case b, more := <-stream.Batches():
			if b.Err == nil && more {
				return &b, nil
			}
			if other, err := r.cluster.remade(ctx, r.log); err == nil && other {
				return nil, errRemade
			}
			if !more {
				return nil, fmt.Errorf("refetch from partition %d: %w", r.log.Partition, trouble)
			}
			trouble = b.Err
		case <-limit.C:
			return nil, fmt.Errorf("refetch from partition %d: %w", r.log.Partition, trouble)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// match gives the items what a batch has of them, and returns those that are behind it.
func (r *recalling) match(ctx context.Context, items []Item, b *scheduler.Batch, exactly bool) ([]Item, error) {
	records := b.Records
	for len(items) > 0 && items[0].Position.Offset < b.Next {
		at := items[0].Position.Offset
		for len(records) > 0 && records[0].Offset < at {
			records = records[1:]
		}
		n, err := 1, error(nil)
		if len(records) > 0 && records[0].Offset == at {
			err = r.take(ctx, items[0], &records[0])
		} else {
			below := b.Next
			if len(records) > 0 {
				below = records[0].Offset
			}
			for n < len(items) && items[n].Position.Offset < below {
				n++
			}
			err = r.pass(ctx, items[:n], b.LogStart, exactly)
		}
		if err != nil {
			return nil, err
		}
		items = items[n:]
	}
	return items, nil
}

// pass deals with a run of items that a batch has passed and has no record of.
func (r *recalling) pass(ctx context.Context, items []Item, logStart int64, exactly bool) error {
	for len(items) > 0 && items[0].Position.Offset < logStart {
		r.missing(items[0], whyExpired)
		items = items[1:]
	}
	if len(items) > 0 && !exactly {
		return r.read(ctx, items, true)
	}
	for _, i := range items {
		r.missing(i, whyCompacted)
	}
	return nil
}

// rangesOf are the runs of the log that hold the items. What lies close together is read in
// one go.
func rangesOf(items []Item, exactly bool) []scheduler.Range {
	var ranges []scheduler.Range
	offsets := make([]int64, len(items))
	begin := 0 // of the last range's offsets
	end := func(below int) {
		if n := len(ranges); n > 0 && ranges[n-1].Below-ranges[n-1].From > recallSparse*int64(below-begin) {
			ranges[n-1].Only = offsets[begin:below:below]
		}
		begin = below
	}
	for i := range items {
		at := items[i].Position.Offset
		offsets[i] = at
		if n := len(ranges); n > 0 && !exactly && at-ranges[n-1].Below < recallGap {
			ranges[n-1].Below = at + 1
			continue
		}
		end(i)
		ranges = append(ranges, scheduler.Range{From: at, Below: at + 1, Exact: exactly})
	}
	end(len(items))
	return ranges
}
