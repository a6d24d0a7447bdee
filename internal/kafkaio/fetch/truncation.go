package fetch

import (
	"context"
	"fmt"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// validation is a stream's state for detecting that the log was truncated below offsets that it has already read.
type validation struct {
	reached offset.Position // the furthest position read, by this stream or by the one that it resumes
	needed  bool            // the next fetch rereads the last batch already read, to check for truncation
	seen    int32           // the latest leader epoch that has caused a check for truncation
	leader  int32           // the leader's current epoch, from metadata
}

// request makes the next fetch check whether the log was truncated, unless nothing was read yet.
// That fetch reads the last batch again and compares its leader epoch with the remembered one. If no epoch is remembered, it
// checks only that the log is still long enough.
func (v *validation) request() { v.needed = v.reached.Next > 0 }

// advance records that all offsets below next were read, and the leader epoch of the last batch.
func (v *validation) advance(next int64, epoch int32) {
	if next > v.reached.Next {
		v.reached = offset.Position{Next: next, Epoch: offset.EpochOf(epoch)}
	}
}

// later reports whether a leader epoch is newer than that of the last batch read. It is false if that batch's epoch is unknown.
func (v *validation) later(epoch int32) bool {
	return v.reached.Epoch.Known() && epoch > v.reached.Epoch.Number()
}

// meetsNewEpoch reports whether fetched records show a leader change, after which the log must be checked for truncation. It looks
// at the first batch, and at later ones only if they were read before. It reports each new leader epoch only once.
func (v *validation) meetsNewEpoch(records []byte) bool {
	for {
		b, rest, _ := nextBatch(records) // Ignore the error: decoding reports it later.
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

// validate checks a response for signs of truncation, and reports whether it may be decoded. If not, the
// stream fetches again.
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
	case err != nil || len(p.RecordsSet) > 0: // corrupt, or an old format without leader epochs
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

// findTruncation checks whether the log was truncated. If so, it tells the stream's reader and continues at the truncation point.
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
		// A new leader may not know its log end yet, so treat the log as truncated only if a second check also finds it too short.
		s.beyond = true
		s.detach()
		s.fail(ctx, errBeyondEnd(reached-1, end))
	default:
		if cut == end && !v.later(v.leader) {
			cut = bounds.Stable
			// The log shrank without a leader election, so its remaining records may also differ from those that were read.
			v.reached.Epoch = offset.Epoch{}
		}
		v.reached = v.reached.Below(cut)
		v.needed = false
		s.sparse = nil // New records take the offsets that were to be left out.
		s.resetPosition(ctx, bounds, cut, kafkaio.Batch{Truncated: true})
	}
}

// epochEnd returns the first offset in [from, to) whose leader epoch is newer than the given one, or the end of the range if
// there is none. It uses a binary search, because sarama has no OffsetForLeaderEpoch request.
func (n *node) epochEnd(ctx context.Context, topic string, partition, epoch int32, from, to int64) (int64, error) {
	end := to
	for from < to {
		mid := from + (to-from)/2
		b, err := n.batchAt(ctx, topic, partition, mid)
		if err != nil {
			return 0, err
		}
		if b.epoch > epoch {
			to = mid
			end = min(end, max(b.first, from)) // Compaction may have left a gap before the batch.
		} else {
			from = b.last + 1
		}
	}
	return end, nil
}
