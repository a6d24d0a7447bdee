package pending

import (
	"context"
	"errors"
	"slices"

	"delay-scheduler/internal/offset"
)

// readFunc reads the offsets [from, end) of a partition, like Partition.read.
type readFunc func(ctx context.Context, log Log, from, end int64, take batchFunc) (int64, error)

// chooseRead returns how the scan reads its partition. It leaves out what a restarted scheduler would not read, unless the scan
// reports on complete records.
func (s *finder) chooseRead() readFunc {
	p := s.p
	// A complete record may cancel one below the committed offset, of which the commit says nothing.
	readsBelowCommit := s.from < p.from || p.holdsEverything()
	trusted := p.unreadable == nil && p.commit.Epoch.Known()
	if s.intercept != nil || readsBelowCommit || !trusted {
		return p.read
	}
	skipTo := p.verdicts.Skipper()
	if skipTo == nil || slices.ContainsFunc(s.offsets, func(at int64) bool { return at < p.from || skipTo(at) > at }) {
		return p.read
	}
	return p.readPending
}

// readPending is like read, but leaves out the offsets that the commit lists as complete.
func (p *Partition) readPending(ctx context.Context, log Log, from, end int64, take batchFunc) (int64, error) {
	if from >= end {
		return from, nil
	}
	committed := offset.Position{Next: p.set.Reached(), Epoch: p.commit.Epoch}
	stream := log.ResumeSparse(p.topic, p.number, p.id, from, committed, p.verdicts.Skipper())
	reached, err := p.drain(ctx, stream, from, end, take)
	if reached == from && errors.Is(err, errTruncated) { // Since the commit, other records may have taken those offsets.
		return p.read(ctx, log, from, end, take)
	}
	return reached, err
}
