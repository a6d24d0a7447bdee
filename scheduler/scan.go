package scheduler

import (
	"delay-scheduler/offset"
	"delay-scheduler/scheduler/internal/pending"
)

// scan reads ahead of a stalled reader, applying cancels and indexing nothing. Without it a full
// index of named records would wait for the barrier, and the barrier for room in the index.
//
// It covers only the records that were indexed when it began.
type scan struct {
	cursor

	below   int64 // the reading position when it began; 0: there is no scan
	next    int64 // the effects of all records below it were applied
	cleared int64 // like barrier.cleared, for the records that it covers
	reached offset.Position
	logEnd  int64
	err     error
}

func (s *scan) reset(position int64) {
	s.close()
	*s = scan{below: position, next: position, cleared: noTime}
}

// open continues the scan. It begins anew if that is free, or if a record that it does not cover is due.
func (s *scan) open(r *reader, position int64, uncovered bool) {
	if uncovered || position >= s.next {
		s.reset(position)
		s.reached = r.reached
	}
	s.stream = r.resume(s.next, s.reached)
}

// accept takes a batch for apply to work through. It reports a truncation that concerns the reader too.
func (s *scan) accept(b Batch, r *reader) (truncated bool) {
	switch s.err = b.Err; {
	case b.Truncated:
		truncated = b.Next < max(s.below, r.reached.Next)
		s.reset(0)
	case b.Err == nil:
		s.logEnd, s.reached = b.LogEnd, b.Reached
		s.beginBatch(b)
	}
	return truncated
}

// apply works through a chunk of the batch.
func (s *scan) apply(store *pending.Store, c *canceller) {
	if !s.busy {
		return
	}
	records := s.take(readChunk)
	for i := range records {
		c.applyAhead(store, &records[i])
		s.next = records[i].Offset + 1
	}
	if len(s.unread) == 0 {
		s.next = max(s.next, s.batch.Next)
		s.batch.GiveBack()
		s.endBatch()
	}
}
