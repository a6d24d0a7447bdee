package pending

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// maxReplayedRetries limits the result of ReplayedRetries to about 20 MB.
const maxReplayedRetries = 100_000

// ReplayedRetries implements deadletter.RetrySearch.
func (s *Service) ReplayedRetries(ctx context.Context, since time.Time) (deadletter.WaitingRetries, error) {
	found := deadletter.WaitingRetries{Failed: map[deadletter.ReplayedRecord]bool{}}
	f := &Filter{accepts: func(rec *delay.Record) bool { return cameBack(rec, since) }}
	snap, err := s.snapshot(ctx, f)
	if err != nil {
		return found, err
	}
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool { return !p.source.Rules.Retry })
	switch {
	case len(snap.partitions) == 0:
		return found, errors.New("no retry topic was found among the sources: use the scheduler's configuration file")
	case len(snap.basis.Notes) > 0: // Before the reading, a note means that the ACLs hide sources.
		return found, errors.New(snap.basis.Notes[0])
	}
	var mu sync.Mutex // guards found
	err = s.eachMatch(ctx, snap, f, nil, func(_ context.Context, m match, _ *delay.Parser, rec *delay.Record) error {
		if m.is(unknown) {
			return fmt.Errorf("it is unknown which retries of %s were sent: %w", m.p, m.p.unreadable)
		}
		if rec == nil {
			return nil
		}
		l := delay.ReadLetter(rec)
		record := deadletter.ReplayedRecord{From: l.ReplayedFrom, At: l.ReplayedAt}
		mu.Lock()
		defer mu.Unlock()
		failed, known := found.Failed[record]
		if known || len(found.Failed) < maxReplayedRetries {
			found.Failed[record] = failed || !m.is(snoozed)
		} else {
			found.Partial = true
		}
		return nil
	})
	return found, err
}

// cameBack reports whether a record was replayed at or after since, and has then reached a consumer. A replay to a retry topic
// writes a record that has not.
func cameBack(rec *delay.Record, since time.Time) bool {
	if delay.Find(rec.Headers, delay.HeaderReplayedFrom) == nil { // This is much cheaper than ReadLetter.
		return false
	}
	l := delay.ReadLetter(rec)
	if l.ReplayedFrom.IsZero() || l.ReplayedFrom.Offset < 0 || l.ReplayedAt != 0 && l.ReplayedAt < since.UnixMilli() {
		return false
	}
	// A consumer that only copies headers adds no error, but passes on the scheduler's retry-attempt.
	return hasFailed(&l) || delay.Find(rec.Headers, delay.HeaderRetryAttempt) != nil || delay.Find(rec.Headers, delay.HeaderRetrySnooze) != nil ||
		isDelayedAgain(rec)
}

// isDelayedAgain reports whether a consumer has added a delay to a replayed record. A replay writes replayed-from after its own
// delay. A scheduler's copy may have another order, and has a delay-id.
func isDelayedAgain(rec *delay.Record) bool {
	replayed := false
	for _, h := range rec.Headers {
		switch string(h.Key) {
		case delay.HeaderReplayedFrom:
			replayed = true
		case delay.HeaderDelayMS, delay.HeaderDeliverAt, delay.HeaderNextRetryTime:
			if replayed {
				return delay.Find(rec.Headers, delay.HeaderDelayID) == nil
			}
		}
	}
	return false
}

// hasFailed reports whether a record's headers show a failed attempt since it was produced or last replayed.
func hasFailed(l *delay.Letter) bool { return l.Attempts > 0 || l.Class+l.Message != "" }
