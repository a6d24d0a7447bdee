package retry

import (
	"errors"

	"go.uber.org/zap"

	"delay-scheduler/offset"
)

// restore reads a claim's completed set, and the position that the log is checked against.
// It corrects the committed offset if the commit was written for another log.
func restore(claim *Claim) (*offset.Set, offset.Position) {
	known, err := offset.Decode(claim.Metadata, claim.TopicID, claim.Committed)
	if err == nil {
		return known, offset.Position{Next: known.Reached(), Epoch: claim.Epoch}
	}
	if errors.Is(err, offset.ErrOtherTopic) {
		claim.Committed, _ = offset.Copied(claim.Metadata, claim.TopicID, claim.Committed)
	}
	// Another program's epoch is not trusted: some clients always commit 0.
	return nil, offset.Position{Next: max(claim.Committed, 0)}
}

// open starts a stream that first checks the log against what was read of it before.
func (p *partition) open(from int64) Stream {
	c := &p.claim
	if log, ok := p.c.parts.Log.(Resumer); ok {
		return log.Resume(c.Topic, c.Partition, c.TopicID, from, p.reached)
	}
	return p.c.parts.Log.Open(c.Topic, c.Partition, from)
}

// notePosition takes the position of a batch, or reports its truncation.
func (p *partition) notePosition(b *Batch) {
	switch {
	case !b.Truncated:
		p.commits.dirty = p.commits.dirty || b.Reached.Epoch != p.reached.Epoch
		p.reached = b.Reached
	case p.known(): // Otherwise it is the answer to FromEnd.
		p.metrics.truncated.Inc()
		p.log.Error("the log was truncated: Kafka has lost the records from that offset on", zap.Int64("at", b.Next),
			zap.Int64("position", max(p.progress.next, p.reached.Next)), zap.Bool("verified_by_epoch", b.Reached.Epoch.Known()))
	}
}

// truncate applies a Truncated batch. It first waits for pending records at or above the
// truncation point, because new records reuse their offsets. Until then commits keep the old
// epoch, so that the next owner would detect the truncation too.
func (p *partition) truncate() {
	end := p.batch.Next
	if last := p.progress.last; last != nil && last.offset >= end {
		return
	}
	if p.known() {
		p.progress.truncate(end)
	} else {
		p.progress.advance(end)
	}
	p.reached = offset.Position{Next: end, Epoch: p.batch.Reached.Epoch}
	p.batch, p.have = Batch{}, false
	p.started, p.commits.dirty = true, true
	// The stream would continue at end, which after a restart may be above unread records.
	p.stream.Close()
	p.stream = p.open(p.progress.next)
}
