package pending

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/fetch"
)

// followPosition replaces a key that is a record's position by the key of that record, or by its delay-id if it has no key.
// Only sources and dead-letter topics count, so 2026/12/24 stays a key, and no other topic is read.
func (s *Service) followPosition(ctx context.Context, q *HistoryQuery) error {
	at, _ := delay.ParsePosition(string(q.Filter.Key)) // Any other text gives the zero position.
	if !s.inSource(at) && !s.inDeadLetters(at) {
		return nil
	}
	rec, err := s.admin.ReadRecord(ctx, at.Topic, at.Partition, at.Offset)
	if errors.Is(err, fetch.ErrNoRecord) {
		return fmt.Errorf("%w at %s: if Kafka has deleted it, search for its key or delay-id", ErrNoRecord, at)
	}
	if err != nil {
		return err
	}
	q.Filter.Key = rec.Key
	q.positioned = &delay.Record{Key: rec.Key, Headers: rec.Headers}
	if rec.Key == nil {
		q.Filter.KeyPartitionOnly = false
		q.Filter.ID, err = s.idOfKeyless(ctx, at, &rec)
	}
	return err
}

func (s *Service) inSource(at delay.Position) bool {
	_, isSource := s.config.SourceFor(at.Topic)
	return hasOffset(at) && isSource
}

func (s *Service) inDeadLetters(at delay.Position) bool {
	return hasOffset(at) && s.config.IsDeadLetter(at.Topic)
}

func hasOffset(at delay.Position) bool { return !at.IsZero() && at.Offset >= 0 }

// idOfKeyless returns the delay-id of a source record, or of the source record that a dead letter came from.
func (s *Service) idOfKeyless(ctx context.Context, at delay.Position, rec *delay.Record) (*ID, error) {
	source := at
	if s.inDeadLetters(at) {
		source = readAt(new(delay.ReadLetter(rec)))
	}
	text := delayIDOf(rec)
	if s.inSource(source) {
		d, err := s.Show(ctx, source, nil)
		if err != nil {
			return nil, err
		}
		text = d.DelayID
	}
	id, err := ParseID(text)
	if err != nil {
		return nil, invalidf("%s has no key and no delay-id, so it has no history", at)
	}
	return id, nil
}
