package manage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

const (
	// searchTimeout limits the search of a source for a planned run.
	searchTimeout = 30 * time.Second
	// searchMargin is how much earlier than its time a run may be stamped in the source. It covers spec.Lead and clock skew.
	searchMargin = time.Minute
)

var errSearchSlow = fmt.Errorf("the search took over %v", searchTimeout)

// runSearch looks in a source for the records of one planned run: the runner's, an operator's, and their copies.
type runSearch struct {
	home  int32 // the partition that the run is written to
	next  int64 // the first offset of home that was not searched
	found int
	last  delay.Position
	by    *audit.Entry // the operator who triggered the last one found, if any
}

// searchSource adds to the plan what the source says about its planned run.
func (s *Service) searchSource(ctx context.Context, p *Plan) error {
	t := p.trigger
	at := p.Changes[0].For
	all, err := s.admin.Bounds(ctx, t.source)
	if err != nil {
		return fmt.Errorf("look for the run in %s: %w", t.source, err)
	}
	recent, why, err := s.admin.BoundsSince(ctx, at.Add(-searchMargin), t.source)
	if err == nil {
		err = why[t.source]
	}
	if err != nil {
		return fmt.Errorf("look for the run in %s: %w", t.source, err)
	}
	bounds := recent[t.source]
	home := homePartition(t.definition.Name, bounds)
	t.search = &runSearch{home: home, next: bounds[home].End}

	limited, cancel := context.WithTimeoutCause(ctx, searchTimeout, errSearchSlow)
	defer cancel()
	// The search goes up to End, and so waits for an open transaction, which may hold the run.
	homeErr := s.searchPartition(limited, t, home, bounds[home].Start, bounds[home].End)
	var otherErr error
	for _, id := range slices.Sorted(maps.Keys(bounds)) { // The key had another partition if some were added since.
		if id != home && t.search.found == 0 && homeErr == nil && otherErr == nil {
			otherErr = s.searchPartition(limited, t, id, bounds[id].Start, bounds[id].Stable)
		}
	}
	const check = "see whether the target got it"
	switch deleted := all[home].Start > 0 && bounds[home].Start <= all[home].Start; {
	case t.search.found > 0:
		p.NeedsForce = append(p.NeedsForce, s.describeFound(t.search))
	case homeErr != nil:
		p.NeedsForce = append(p.NeedsForce, fmt.Sprintf("cannot tell whether the run was sent (%v): %s", homeErr, check))
	case deleted:
		p.topic.warnf("cannot tell whether the run was sent, because %s may have deleted the records of that time: %s", t.source, check)
	case otherErr != nil:
		p.topic.warnf("the run is not in its key's partition of %s, but the others were not searched (%v): if partitions were added since, %s", t.source, otherErr, check)
	}
	return context.Cause(ctx)
}

// homePartition returns the partition of a source to which a schedule's runs are written.
func homePartition(name string, source map[int32]kafkaadmin.Bounds) int32 {
	return delay.Placement{}.Partition([]byte(name), int32(len(source)))
}

func (s *Service) searchPartition(ctx context.Context, t *trigger, id int32, from, below int64) error {
	return s.read(ctx, t.source, id, from, below, func(rec *delay.Record) {
		if string(rec.Key) != t.definition.Name {
			return
		}
		if at, isRun := delay.ScheduleTime(rec); isRun && at.UnixMilli() == t.planned {
			t.search.found++
			t.search.last = delay.Position{Topic: t.source, Partition: id, Offset: rec.Offset}
			t.search.by = triggerOf(rec)
		}
	})
}

// triggerOf returns who triggered a run, or nil if the runner wrote it.
func triggerOf(rec *delay.Record) *audit.Entry {
	for _, e := range audit.Of(rec.Headers) {
		if e.Action == Trigger {
			return &e
		}
	}
	return nil
}

func (s *Service) describeFound(search *runSearch) string {
	text := "the source already has this run, at " + search.last.String()
	if search.by != nil {
		e := s.maskedChanges([]audit.Entry{*search.by})[0]
		text += fmt.Sprintf(", triggered by %q on %s", e.By, e.At.Format(runLayout))
	}
	return text
}

// checkNotSentSince returns ErrConflict if someone has sent the planned run since the plan was made, even if that is forced.
func (s *Service) checkNotSentSince(ctx context.Context, t *trigger) error {
	if t.search == nil {
		return nil
	}
	bounds, err := s.admin.Bounds(ctx, t.source)
	if err != nil {
		return err
	}
	since := *t
	since.search = &runSearch{}
	// An open transaction would hide another operator's run, so wait for its end.
	ctx, cancel := context.WithTimeoutCause(ctx, searchTimeout, errSearchSlow)
	defer cancel()
	if err := s.searchPartition(ctx, &since, t.search.home, t.search.next, bounds[t.search.home].End); err != nil {
		return err
	}
	if since.search.found > 0 {
		return conflictf("since the preview, %s, so nothing was written", s.describeFound(since.search))
	}
	return nil
}
