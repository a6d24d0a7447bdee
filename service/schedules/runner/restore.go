package runner

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/progress"
)

// gatherCheckpoint looks for the copy of a missing commit in the progress topic, and keeps it if it can replace that commit.
func (p *partition) gatherCheckpoint(ctx context.Context, e *evidence, h *history) {
	var all map[int32]progress.ScheduleCheckpoint
	p.lookUp(ctx, "the search of the progress topic", func(ctx context.Context) (err error) {
		select {
		case p.searching <- struct{}{}:
			defer func() { <-p.searching }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		all, err = progress.FindScheduleCheckpoints(ctx, p.config, p.admin, p.topic, p.id)
		return err
	})
	found, ok := all[p.id]
	e.ranBefore = ok && found.TopicID == p.topicID
	copied, _ := spec.ReadProgress(found.Metadata, p.topicID.String())
	if copied == nil || p.isAhead(copied, p.now()) || e.other != nil && e.other.Compare(copied) > 0 {
		return
	}
	p.completeOffsets(ctx, copied, found.Offset)
	s := runSearch{clients: p.clients, source: p.source, history: h}
	doubt := "the source cannot be read"
	p.lookUp(ctx, "the search for later runs in the source", func(ctx context.Context) error {
		why, err := s.whyOutdated(ctx, &found, copied)
		if err == nil {
			doubt = why
		} else if isUnreadable(err) {
			return nil
		}
		return err
	})
	if doubt == "" {
		e.checkpoint = &otherCommit{WrittenRuns: copied, offset: found.Offset}
	} else if ctx.Err() == nil {
		p.log.Warn("the copy of the lost commit in the progress topic may be outdated, and is not used", zap.String("reason", doubt))
	}
}

// whyOutdated returns "" if the source proves that no run was written after a checkpoint. The lack of a withdrawal proves nothing:
// a member may have run without access to the progress topic, under another group id, or as a release that writes none.
func (s *runSearch) whyOutdated(ctx context.Context, c *progress.ScheduleCheckpoint, copied *spec.WrittenRuns) (why string, err error) {
	states, err := s.admin.DescribeTopics(ctx, s.source)
	if err != nil {
		return "", err
	}
	state := states[s.source]
	if state.Err != nil && !errors.Is(state.Err, connection.ErrUnknownTopic) {
		return "", state.Err
	}
	if state.ID.String() != c.SourceID {
		return s.source + " was deleted since", nil
	}
	all, err := s.admin.Bounds(ctx, s.source)
	if err != nil {
		return "", err
	}
	if err := s.checkVisible(all); err != nil {
		return "", err
	}
	ends := slices.Concat(c.SourceEnds, make([]int64, len(all))) // A partition that was added since counts from 0.
	for id, b := range all {
		if b.Start > ends[id] || b.End < ends[id] {
			return s.source + " has deleted records that may have been later runs", nil
		}
		later := false
		err := s.readRange(ctx, s.source, id, kafkaio.Range{From: ends[id], Below: b.Stable}, isUnreadable, func(rec *delay.Record) {
			later = later || s.history.isUncommittedRun(rec, copied)
		})
		if err != nil || later {
			return s.source + " has later runs", err
		}
	}
	return "", nil
}

// isUncommittedRun reports whether a source record may be a run that a runner would write again after the commit. A triggered run
// counts, because it may have made up for one of those. An old run that a consumer has put off does not.
func (h *history) isUncommittedRun(rec *delay.Record, commit *spec.WrittenRuns) bool {
	at, isRun := delay.ScheduleTime(rec)
	if !isRun || delay.Find(rec.Headers, delay.HeaderDelayCarry) != nil { // The original of a copy is found, if it is later.
		return false
	}
	v, ours := h.versions[spec.Hash(string(rec.Key))]
	if !ours {
		return h.overflowed
	}
	mayBeFirstRun := v.offset >= commit.Offsets.First // A first run can be older than the commit.
	return at.UnixMilli() > commit.Time || mayBeFirstRun
}

// noteCompaction adds a gap to a commit that is so old that compaction may have removed a version which still had runs to write.
func (p *partition) noteCompaction(ctx context.Context, commit *spec.WrittenRuns, committed, now int64) {
	compactedUpTo := now - spec.CompactionLag.Milliseconds()
	if commit.Time >= compactedUpTo {
		return
	}
	var lost bool
	p.insist(ctx, func() error {
		bounds, err := p.admin.Bounds(ctx, p.topic)
		if err != nil {
			return err
		}
		var next int64
		var holes bool
		seen := map[uint64]bool{}
		return p.readRange(ctx, p.topic, p.id, kafkaio.Range{From: bounds[p.id].Start, Below: bounds[p.id].Stable}, anyError, func(rec *delay.Record) {
			hash := spec.Hash(string(rec.Key))
			holes = holes || rec.Offset > next
			unreadIsGone := rec.Offset > max(next, committed)
			compactable := rec.Timestamp > commit.Time && rec.Timestamp < compactedUpTo && string(rec.Key) != spec.ClockKey
			mayHaveReplaced := compactable && holes && !seen[hash]
			lost = lost || unreadIsGone || mayHaveReplaced
			next = rec.Offset + 1
			if len(seen) < 2*p.limits.MaxCount {
				seen[hash] = true
			}
		})
	})
	if lost {
		commit.Gap = &spec.Gap{Stop: commit.Time, To: now}
		p.log.Warn(commit.Gap.Describe())
	}
}
