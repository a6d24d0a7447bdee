package retry

import (
	"errors"
	"sync/atomic"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// restore decodes the commit of a newly assigned partition. It returns the completed records above the
// committed offset, and the furthest position read, for detecting log truncation. It corrects
// claim.Committed if the commit was made for another topic id, as when it is mirrored from another cluster.
func restore(claim *kafkaio.Claim) (*offset.Set, offset.Position) {
	known, err := offset.Decode(claim.Metadata, claim.TopicID, claim.Committed)
	if err == nil {
		return known, offset.Position{Next: known.Reached(), Epoch: claim.Epoch}
	}
	if errors.Is(err, offset.ErrOtherTopic) {
		claim.Committed, _ = offset.Copied(claim.Metadata, claim.TopicID, claim.Committed)
	}
	// The commit may be another program's, so ignore its leader epoch: some clients always commit 0.
	return nil, offset.Position{Next: max(claim.Committed, 0)}
}

// reader fetches a partition's batches and hands out their records. It detects log truncation and blocked fetching.
type reader struct {
	source   Log
	claim    *kafkaio.Claim
	progress *taskList
	commits  *committer
	log      *zap.Logger
	metrics  *partitionMetrics

	stream  kafkaio.Stream
	batch   kafkaio.Batch         // the current batch
	at      int                   // index of the next record in batch
	have    bool                  // the current batch still has unread records
	started bool                  // the stream has delivered a record or a position
	reached offset.Position       // the furthest position read; commits carry its leader epoch
	stall   atomic.Pointer[Stall] // why the partition cannot be read, or nil; Consumer.Stalled loads it too
}

// start opens the stream at the committed offset. Without a commit it opens at the log's start, or at its end if atEnd is set.
func (r *reader) start(atEnd bool) {
	from := r.claim.Committed
	switch {
	case from >= 0:
	case atEnd:
		from = fromEnd
	default:
		from = fromStart
	}
	r.stream = r.open(from)
}

func (r *reader) close() {
	r.stream.Close()
	r.swapStall(nil)
}

// batches returns the stream's channel, or nil while the current batch has unread records.
func (r *reader) batches() <-chan kafkaio.Batch {
	if r.have {
		return nil
	}
	return r.stream.Batches()
}

func (r *reader) unread() []delay.Record { return r.batch.Records[r.at:] }

// consume advances past rec, the first unread record. It returns false if rec is already complete and needs no handling.
func (r *reader) consume(rec *delay.Record) bool {
	r.at++
	if r.progress.read(rec.Offset) {
		return false
	}
	r.started = true
	return true
}

// endBatch moves the position past the current batch, once all its records are consumed.
func (r *reader) endBatch() {
	if r.at > 0 || !r.started || r.batch.Next > r.progress.next {
		r.started = true
		r.commits.dirty = true
	}
	r.progress.advance(r.batch.Next)
	r.batch = kafkaio.Batch{}
	r.have = false
}

// positioned reports whether the partition has an offset worth committing: it has an earlier commit, or
// reading has begun. Before that, a commit would only store the log's start offset.
func (r *reader) positioned() bool { return r.started || r.claim.Committed >= 0 }

// accept makes b the current batch, unless it only reports an error.
func (r *reader) accept(b kafkaio.Batch) {
	b.Records = clone.Records(b.Records) // A handler may keep its record, and the fetch buffer is reused.
	b.GiveBack()
	r.noteStall(&b)
	if b.Err != nil {
		return
	}
	r.notePosition(&b)
	if b.Lost > 0 {
		r.metrics.lost.Add(float64(b.Lost))
		r.log.Error("retention or a deletion removed records before they were read", zap.Int64("offsets", b.Lost))
	}
	r.batch = b
	r.at = 0
	r.have = true
}

// open starts reading at the given offset, after a check that the records read earlier were not truncated.
func (r *reader) open(from int64) kafkaio.Stream {
	return r.source.Resume(r.claim.Topic, r.claim.Partition, r.claim.TopicID, from, r.reached)
}

func (r *reader) notePosition(b *kafkaio.Batch) {
	switch {
	case !b.Truncated:
		r.commits.dirty = r.commits.dirty || b.Reached.Epoch != r.reached.Epoch
		r.reached = b.Reached
	case r.positioned(): // Before the first read, a Truncated batch only gives the log's end, for a consumer that starts there.
		r.metrics.truncated.Inc()
		r.log.Error("the log was truncated: Kafka has lost the records from that offset on", zap.Int64("at", b.Next),
			zap.Int64("position", max(r.progress.next, r.reached.Next)), zap.Bool("verified_by_epoch", b.Reached.Epoch.Known()))
	}
}

// truncate rewinds the reader after the broker has truncated the log. It does nothing while a record beyond the truncation point
// is still being handled, because new records will reuse those offsets. Meanwhile commits keep the old leader epoch, so that the
// partition's next owner would detect the truncation too.
func (r *reader) truncate() {
	end := r.batch.Next
	if last := r.progress.last; last != nil && last.offset >= end {
		return
	}
	if r.positioned() {
		r.progress.truncate(end)
	} else {
		r.progress.advance(end)
	}
	r.reached = offset.Position{Next: end, Epoch: r.batch.Reached.Epoch}
	r.batch = kafkaio.Batch{}
	r.have = false
	r.started = true
	r.commits.dirty = true
	// Reopen the stream at the next unread offset. The old stream would continue at the truncation point, which may be higher.
	r.stream.Close()
	r.stream = r.open(r.progress.next)
}
