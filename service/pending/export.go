package pending

import (
	"cmp"
	"context"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
)

// exportParallel is how many partitions an export reads at a time. Its caller is slower than a query, so each holds full fetches.
const exportParallel = 4

// ExportQuery asks for all pending records that match a filter.
type ExportQuery struct {
	Filter
	Records bool // include each record's Content
}

// Exported is one record of an export. It has the form of a deadletter.DetailView.
type Exported struct {
	Record Record `json:"record"`
	Content
	Gone string `json:"gone,omitempty"` // why the record is no longer in the topic
}

// Export calls take for each record that List would return, from one goroutine at a time. Each partition is in offset order.
// An error from take ends the export. The Basis covers what was read until then.
func (s *Service) Export(ctx context.Context, q ExportQuery, take func(*Exported) error, onRead OnRead) (Basis, error) {
	snap, err := s.snapshot(ctx, &q.Filter)
	if err != nil {
		return Basis{}, err
	}
	var mu sync.Mutex // guards take and stopped
	var stopped error
	err = s.eachMatch(ctx, snap, &q.Filter, onRead, func(ctx context.Context, m match, parser *delay.Parser, rec *delay.Record) error {
		e := s.exported(ctx, m, parser, rec, q.Records)
		mu.Lock()
		defer mu.Unlock()
		if stopped == nil {
			stopped = ctx.Err() // Decoding may have been cut short.
		}
		if stopped == nil {
			stopped = take(e)
		}
		return stopped
	})
	return snap.describe(), err
}

func (s *Service) exported(ctx context.Context, m match, parser *delay.Parser, rec *delay.Record, withContent bool) *Exported {
	if rec == nil {
		return &Exported{Record: Record{Position: m.p.position(m.offset), State: StateDeleted, Due: safejson.Time(m.due), Target: m.to}, Gone: deletedDetail}
	}
	e := &Exported{Record: s.describe(ctx, m, parser, rec)}
	if withContent {
		e.Key, e.Value, e.Headers = s.viewer().Show(ctx, rec)
	}
	return e
}

// matchFunc gets a match with its record, which is valid only during the call. The record is nil if Kafka has deleted it since the scan.
type matchFunc func(context.Context, match, *delay.Parser, *delay.Record) error

// eachMatch calls take for each pending record of a snapshot that matches f. Calls for different partitions are concurrent.
//
// Only the end of the log shows whether a record is still pending, so the matches are read a second time, in one stream.
func (s *Service) eachMatch(ctx context.Context, snap *snapshot, f *Filter, onRead OnRead, take matchFunc) error {
	s.loader.Load(ctx, snap.partitions)
	return s.withLog(func(log Log) error {
		return runAll(ctx, log, snap.finders(f), s.capacity, min(s.parallel, exportParallel), onRead, func(ctx context.Context, fd *finder) error {
			return fd.run(ctx, func(w *matchSet) error { return w.refetch(ctx, log, take) })
		})
	})
}

func (w *matchSet) refetch(ctx context.Context, log Log, take matchFunc) error {
	parser := w.p.newParser()
	left := w.entries
	var takeErr error
	next := func(rec *delay.Record) {
		takeErr = take(ctx, w.match(left[0]), parser, rec)
		left = left[1:]
	}
	err := w.p.fetch(ctx, log, offsetsOf(w.entries), func(rec *delay.Record) bool {
		for takeErr == nil && left[0].offset < rec.Offset {
			next(nil)
		}
		if takeErr == nil {
			next(rec)
		}
		return takeErr == nil && len(left) > 0
	})
	for err == nil && takeErr == nil && len(left) > 0 {
		next(nil)
	}
	return cmp.Or(takeErr, err)
}
