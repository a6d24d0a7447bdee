package dlqservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/service/deadletter"
)

// searchStall is how long a search waits for the next records of a partition.
const searchStall = 10 * time.Second

// search reads the targets of one intent. It keeps only the positions of the intent's records.
type search struct {
	clients
	*intent
	topic     string // of the dead letters
	partition int32

	found map[int64]delay.Position
	gap   error // why found may be incomplete
}

// Find implements deadletter.Producer.
func (o *replayProducer) Find(ctx context.Context, m deadletter.Checkpoint) (map[int64]delay.Position, error) {
	in, err := o.checkpoints.intentOf(ctx, m)
	if err != nil {
		return nil, replayError(err)
	}
	fetcher, err := fetch.New(o.searchOptions, o.log, nil)
	if err != nil {
		return nil, err
	}
	defer fetcher.Close()
	s := search{clients: clients{o.admin, fetcher}, intent: in, topic: o.checkpoints.topic, partition: m.Partition, found: map[int64]delay.Position{}}
	// First hear from each leader, because one that was stalled may still have a request of the last owner to handle.
	err = s.eachTarget(ctx, func(context.Context, string, kafkaadmin.Ends) error { return nil })
	if err == nil {
		err = o.lease.outwait(ctx)
	}
	if err == nil {
		err = s.eachTarget(ctx, s.readTarget)
	}
	if err != nil {
		return nil, replayError(fmt.Errorf("search for the records of an interrupted batch: %w", err))
	}
	return s.found, s.gap
}

func (s *search) noteGap(format string, args ...any) {
	s.gap = fmt.Errorf("%w: %s", deadletter.ErrUnverifiable, fmt.Sprintf(format, args...))
}

// eachTarget calls visit for the targets that still exist. It fails unless the end of each of the intent's partitions is known.
func (s *search) eachTarget(ctx context.Context, visit func(context.Context, string, kafkaadmin.Ends) error) error {
	for _, target := range slices.Sorted(maps.Keys(s.Targets)) {
		t := s.Targets[target]
		ends, err := s.admin.LogEnds(ctx, target)
		if err != nil && !errors.Is(err, connection.ErrUnknownTopic) {
			return err
		}
		last := slices.Max(append(slices.Collect(maps.Keys(t.From)), 0))
		if ends.ID.String() != t.ID || int(last) >= len(ends.Partitions) {
			s.noteGap("%s was deleted or recreated", target)
			continue
		}
		for p, end := range ends.Partitions {
			if _, ok := t.From[int32(p)]; ok && end.Err != nil {
				return end.Err
			}
		}
		if err := visit(ctx, target, ends); err != nil {
			return err
		}
	}
	return nil
}

func (s *search) readTarget(ctx context.Context, target string, ends kafkaadmin.Ends) error {
	for p, end := range ends.Partitions {
		from, ok := s.Targets[target].From[int32(p)]
		switch {
		case !ok, end.Offset == from:
		case end.Offset < from:
			s.noteGap("%s/%d was truncated", target, p)
		default:
			stream := s.fetcher.Recall(target, int32(p), ends.ID, []kafkaio.Range{{From: from, Below: end.Offset}})
			if err := s.read(ctx, stream, target, int32(p)); err != nil {
				return fmt.Errorf("read %s/%d: %w", target, p, err)
			}
		}
	}
	compacted, err := s.isCompacted(ctx, target)
	if compacted {
		s.noteGap("%s has become compacted", target)
	}
	if errors.Is(err, connection.ErrForbidden) {
		return nil // It was not compacted when the intent was made.
	}
	return err
}

func (s *search) read(ctx context.Context, stream kafkaio.Stream, target string, partition int32) error {
	defer stream.Close()
	stall := time.NewTimer(searchStall)
	defer stall.Stop()
	var failure error
	for {
		b, err := logread.Next(ctx, stream, stall.C)
		switch {
		case errors.Is(err, logread.ErrEnd):
			return nil
		case err != nil:
			return cmp.Or(failure, err)
		case errors.Is(b.Err, acl.ErrDenied):
			return fmt.Errorf("%w: %w", deadletter.ErrStuck, b.Err)
		case b.Lost > 0:
			s.noteGap("%s/%d no longer has the records from offset %d", target, partition, b.From)
		}
		failure = b.Err
		if failure == nil {
			stall.Reset(searchStall)
		}
		for i := range b.Records {
			s.match(&b.Records[i])
		}
		b.GiveBack()
	}
}

func (s *search) match(rec *delay.Record) {
	text := delay.Find(rec.Headers, delay.HeaderReplayedFrom)
	if text == nil {
		return
	}
	from, err := delay.ParsePosition(string(text))
	ours := err == nil && from.Topic == s.topic && from.Partition == s.partition
	at := replayTime(rec.Headers)
	inTime := at >= s.First && at <= s.Last
	_, seen := s.found[from.Offset] // A later one is a retry or a carried copy.
	if ours && inTime && !seen {
		s.found[from.Offset] = delay.Position{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}
	}
}
