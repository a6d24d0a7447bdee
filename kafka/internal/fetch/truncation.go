package fetch

import (
	"context"
	"fmt"

	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// validation is a stream's state for truncation detection; see the package comment.
type validation struct {
	reached offset.Position // the furthest position, of this stream or of the reader it resumes
	needed  bool            // the next fetch asks for the batch before reached
	seen    int32           // the latest epoch that has caused a check
	leader  int32           // the leader's current epoch, from metadata
}

// request asks for a check if anything was read. For a position without an epoch, the check
// compares it with the log's end and learns the epoch.
func (v *validation) request() { v.needed = v.reached.Next > 0 }

// advance records that everything below next was read, the last of it in that epoch.
func (v *validation) advance(next int64, epoch int32) {
	if next > v.reached.Next {
		v.reached = offset.Position{Next: next, Epoch: offset.EpochOf(epoch)}
	}
}

// later reports whether an epoch is known to follow that of the furthest position.
func (v *validation) later(epoch int32) bool {
	return v.reached.Epoch.Known() && epoch > v.reached.Epoch.Number()
}

// meetsNewEpoch reports whether an unchecked epoch begins at or before the furthest position.
func (v *validation) meetsNewEpoch(records []byte) bool {
	for {
		b, rest, _ := nextBatch(records) // The decoder reports damage.
		switch {
		case b == nil:
			return false
		case v.later(b.epoch) && b.epoch > v.seen:
			v.seen = b.epoch
			return true
		case b.last+1 >= v.reached.Next:
			return false
		}
		records = rest
	}
}

// validate reports whether a response may be decoded. If not, the stream fetches again.
func (s *stream) validate(ctx context.Context, p *partitionData) bool {
	v := &s.validation
	if !v.needed {
		if v.meetsNewEpoch(p.records) {
			v.request()
			s.poll = pollQuick
		}
		return !v.needed
	}
	b, _, err := nextBatch(p.records)
	switch {
	case err != nil || len(p.RecordsSet) > 0: // damaged, or a format without epochs
		v.needed = false
	case b == nil && stableEnd(p) >= v.reached.Next:
		s.handleEmpty(ctx, p)
	case b == nil || b.first < v.reached.Next && v.later(b.epoch):
		s.findTruncation(ctx)
	default:
		v.needed = false
		if !v.reached.Epoch.Known() {
			v.reached.Epoch = offset.EpochOf(b.epoch)
		}
		return s.next == v.reached.Next
	}
	return false
}

// findTruncation reports where the log was truncated, if it was, and continues there.
func (s *stream) findTruncation(ctx context.Context) {
	v := &s.validation
	reached := max(v.reached.Next, s.next)
	bounds, err := s.node.bounds(ctx, s.topic, s.partition)
	end := min(reached, bounds.End)
	cut := end
	if err == nil && v.reached.Epoch.Known() {
		cut, err = s.node.epochEnd(ctx, s.topic, s.partition, v.reached.Epoch.Number(), bounds.Start, end)
	}
	switch {
	case err != nil:
		s.detach()
		s.fail(ctx, fmt.Errorf("check for log truncation below offset %d: %w", reached, err))
	case cut == reached:
		v.needed = false
	case cut == end && !s.beyond:
		// A new leader may not know its end yet, so a short log has to be seen twice.
		s.beyond = true
		s.detach()
		s.fail(ctx, errBeyondEnd(reached-1, end))
	default:
		if cut == end && !v.later(v.leader) {
			// No election explains the short log, so nothing proves that its records are the old ones.
			cut, v.reached.Epoch = bounds.Stable, offset.Epoch{}
		}
		v.reached, v.needed = v.reached.Below(cut), false
		s.resetPosition(ctx, bounds, cut, scheduler.Batch{Truncated: true})
	}
}

// epochEnd finds the first offset in [from, to) that was written after an epoch, or else to.
// It is a binary search because sarama has no OffsetForLeaderEpoch request.
func (n *node) epochEnd(ctx context.Context, topic string, partition, epoch int32, from, to int64) (int64, error) {
	end := to
	for from < to {
		mid := from + (to-from)/2
		b, err := n.batchAt(ctx, topic, partition, mid)
		if err != nil {
			return 0, err
		}
		if b.epoch > epoch {
			to, end = mid, min(end, max(b.first, from)) // Compaction may have left a gap before it.
		} else {
			from = b.last + 1
		}
	}
	return end, nil
}
