package state

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

const (
	// A load first reads the last firstTail records, and then tailGrowth times as many, up to lastTail.
	firstTail, lastTail, tailGrowth = 512, 32768, 4
	// recentSpan is how far back a load looks for processes' last reports. Of a rate limit with a window of a minute or more,
	// running members repeat what stopped ones have sent.
	recentSpan = 90 * time.Second
	// maxWriters limits the processes whose last report a load keeps. It is far above any group's size.
	maxWriters = 2048
	// stallTimeout ends a load that makes no progress, which an open transaction could block forever.
	stallTimeout = time.Minute
)

// Load reads up to the end offset that the log had when the reader was opened. It then calls each, in the order of their offsets,
// for every target's and tenant's last pause or resume and for every recent process's last report. It fetches even from an empty topic, so
// that a missing READ ACL causes an error.
func (r *Reader) Load(ctx context.Context, each func(Entry)) error {
	return r.load(ctx, recentSpan, each)
}

func (r *Reader) load(ctx context.Context, span time.Duration, each func(Entry)) error {
	s, err := r.scanTail(ctx, span)
	if s == nil && err == nil {
		s, err = r.scanFrom(ctx, r.bounds.Start)
	}
	if err != nil {
		return err
	}
	r.changes = s.changes
	last, _, _ := s.checkpoint(r.id)
	r.checkpointed = last.Below
	entries := s.entries()
	r.warn(s.bad)
	for _, e := range entries {
		each(e)
	}
	return nil
}

// scanTail reads the end of the topic, as far back as a checkpoint and the span of time. It returns nil if the whole topic must
// be read instead.
func (r *Reader) scanTail(ctx context.Context, span time.Duration) (*digest, error) {
	if r.id == (offset.TopicID{}) {
		return nil, nil
	}
	for size := int64(firstTail); size <= lastTail && size < r.bounds.End-r.bounds.Start; size *= tailGrowth {
		from := r.bounds.End - size
		s, err := r.scanFrom(ctx, from)
		if err != nil || s.records != r.Position-from {
			// Compaction has come this far. It may have removed a resume that followed the checkpoint, and has left little to read.
			return nil, err
		}
		last, earlier, ok := s.checkpoint(r.id)
		longEnough := s.newest-s.oldest >= span.Milliseconds() || size == lastTail
		if ok && last.Below >= from && longEnough {
			err := r.readTenants(ctx, last.TenantRanges, from, earlier)
			maps.Copy(earlier, s.changes)
			s.changes = earlier
			return s, err
		}
	}
	return nil, nil
}

// readTenants adds the tenants' records in the ranges, as far as they are below an offset. It keeps the reader's position.
func (r *Reader) readTenants(ctx context.Context, ranges []offsetRange, below int64, into changes) error {
	add := func(rec *delay.Record) {
		if rec.Offset >= below || string(rec.Key) == reportKey {
			return
		}
		if e, err := Parse(rec); err == nil && e.IsTenant() {
			into.add(rec, e)
		}
	}
	position := r.Position
	var read int64 // One fetch can pass many ranges.
	for _, span := range ranges {
		from := max(span[0], r.bounds.Start, read)
		to := min(span[1], below)
		if from >= to {
			continue
		}
		if err := r.seek(from); err != nil {
			return err
		}
		if err := r.readUpTo(ctx, to, add); err != nil {
			return err
		}
		read = r.Position
	}
	if read == 0 {
		return nil
	}
	return r.seek(position)
}

func (r *Reader) scanFrom(ctx context.Context, from int64) (*digest, error) {
	if err := r.seek(from); err != nil {
		return nil, err
	}
	s := &digest{changes: changes{}, reports: map[string]*delay.Record{}}
	return s, r.readUpTo(ctx, r.bounds.End, s.add)
}

// readUpTo reads at least one batch, and goes on until the position is at least end.
func (r *Reader) readUpTo(ctx context.Context, end int64, each func(*delay.Record)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no record has arrived for %v", stallTimeout)) })
	defer stalled.Stop()
	for {
		before := r.Position
		if err := r.nextBatch(ctx, each); err != nil || r.Position >= end {
			return err
		}
		if r.Position > before {
			stalled.Reset(stallTimeout)
		}
	}
}

// digest collects what a load needs from a range of the topic. Nearly all records are outdated reports, which it does not parse.
type digest struct {
	changes        changes
	reports        map[string]*delay.Record // each writer's last report
	checkpointed   delay.Record             // the last report with a checkpoint
	bad            *badRecord
	records        int64
	oldest, newest int64 // the timestamps of the first and the last record
}

// These texts occur in a report only as field names, because JSON escapes the quotes in a string.
var (
	processField    = []byte(`"process":"`)
	memberField     = []byte(`"member":"`)
	checkpointField = []byte(`"tenant_ranges":[`)
)

func (s *digest) add(rec *delay.Record) {
	s.records++
	s.oldest = cmp.Or(s.oldest, rec.Timestamp)
	s.newest = rec.Timestamp
	if string(rec.Key) != reportKey || len(rec.Value) > maxValue {
		if e, ok := s.parse(rec); ok {
			s.changes.add(rec, e)
		}
		return
	}
	writer := writerOf(rec.Value)
	last := s.reports[string(writer)]
	if last == nil {
		s.forgetOldWriters()
		last = &delay.Record{}
		s.reports[string(writer)] = last
	}
	copyReport(last, rec)
	if bytes.Contains(rec.Value, checkpointField) {
		copyReport(&s.checkpointed, rec)
	}
}

// writerOf returns a report's process id, or else its member id.
func writerOf(report []byte) []byte {
	_, rest, found := bytes.Cut(report, processField)
	if !found {
		_, rest, _ = bytes.Cut(report, memberField)
	}
	id, _, _ := bytes.Cut(rest, []byte(`"`))
	return id
}

// copyReport reuses the memory of to.
func copyReport(to, from *delay.Record) {
	*to = delay.Record{Key: append(to.Key[:0], from.Key...), Value: append(to.Value[:0], from.Value...), Offset: from.Offset, Timestamp: from.Timestamp}
}

// forgetOldWriters drops the older half of the reports if there are maxWriters.
func (s *digest) forgetOldWriters() {
	if len(s.reports) < maxWriters {
		return
	}
	byOffset := slices.SortedFunc(maps.Values(s.reports), func(a, b *delay.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	middle := byOffset[maxWriters/2].Offset
	maps.DeleteFunc(s.reports, func(_ string, rec *delay.Record) bool { return rec.Offset < middle })
}

func (s *digest) parse(rec *delay.Record) (e Entry, ok bool) {
	e, err := Parse(rec)
	if err != nil && s.bad == nil {
		s.bad = &badRecord{rec.Offset, err}
	}
	return e, err == nil
}

// checkpoint decodes the last checkpoint in the range.
func (s *digest) checkpoint(id offset.TopicID) (last checkpoint, earlier changes, ok bool) {
	e, err := Parse(&s.checkpointed)
	if err != nil {
		return checkpoint{}, nil, false
	}
	return parseCheckpoint(e, id)
}

// entries returns the pauses, resumes and reports in the order of their offsets.
func (s *digest) entries() (entries []Entry) {
	for _, c := range s.changes {
		if c.Resumed.IsZero() {
			entries = append(entries, c.Entry)
		}
	}
	for _, rec := range s.reports {
		if e, ok := s.parse(rec); ok {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	return entries
}
