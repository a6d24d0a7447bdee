package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cluster/logread"
	"delay-scheduler/internal/schedules/spec"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// groupSearchTimeout and sourceSearchTimeout bound the searches for earlier runs, during which new runs wait.
	groupSearchTimeout  = 5 * time.Second
	sourceSearchTimeout = 5 * time.Second
	// searchWindow is how many offsets at the end of a source partition are searched first. Each further window is twice as long.
	searchWindow = 1000
	// searchMargin is how much earlier than a time its runs may be stamped in the source, in ms. It covers lead and clock skew.
	searchMargin = 60_000
	// scheduleGroupSuffix ends the name of every group that runs schedules.
	scheduleGroupSuffix = "-schedules"
)

// otherCommit is another scheduler group's usable commit for the partition.
type otherCommit struct {
	*spec.Progress

	group  string
	offset int64
}

// gather collects the evidence for decideStart.
func (p *partition) gather(ctx context.Context, c scheduler.Claim, now int64) (*evidence, error) {
	own, err := spec.ReadProgress(c.Metadata, p.topicID.String())
	if err != nil {
		return nil, err
	}
	ctx, cancel := p.untilStop(ctx)
	defer cancel()
	e := &evidence{own: own, foreign: own == nil && c.Committed >= 0}
	e.other = p.findOtherCommit(ctx, now)
	if own == nil {
		p.gatherRuns(ctx, e, now, c.KeptFor)
	}
	return e, context.Cause(ctx)
}

// untilStop returns a context that also ends when the partition is given up. cancel waits for its goroutine.
func (p *partition) untilStop(parent context.Context) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(parent)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-p.stop:
			end(errStopped)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		end(nil)
		<-done
	}
}

// findOtherCommit returns the furthest commit that another group has for the partition, or nil. The ACLs may hide such a group.
func (p *partition) findOtherCommit(ctx context.Context, now int64) (furthest *otherCommit) {
	search, cancel := context.WithTimeout(ctx, groupSearchTimeout)
	defer cancel()
	found, failure := p.admin.SearchCommits(search, p.config.ScheduleGroup(), map[string][]int32{p.topic: {p.id}}, spec.ProgressPrefix)
	for _, commit := range found.CommitsOf(p.topic, p.id) {
		progress, _ := spec.ReadProgress(commit.Metadata, p.topicID.String())
		switch {
		case progress == nil, !strings.HasSuffix(commit.Group, scheduleGroupSuffix):
		case progress.Time > now+lead+p.config.Clock.MaxSkew.Milliseconds(): // A wrong clock's commit would stop all runs.
		case furthest == nil || progress.Compare(furthest.Progress) > 0:
			furthest = &otherCommit{Progress: progress, group: commit.Group, offset: commit.Offset}
		}
	}
	if failure != nil && ctx.Err() == nil {
		p.log.Warn("the search for other groups that have run these schedules is incomplete", zap.Error(failure))
	}
	return furthest
}

// gatherRuns finds out when a run was last due, and when one was last written. keptFor is how long commits last, or 0.
func (p *partition) gatherRuns(ctx context.Context, e *evidence, now int64, keptFor time.Duration) {
	h, err := p.readHistory(ctx, now)
	for ; err != nil; h, err = p.readHistory(ctx, now) { // No run can be written without this log in any case.
		p.status.fail(fmt.Errorf("read the schedules: %w", err))
		if !wait.Sleep(ctx, recheckAfter) {
			return
		}
	}
	if len(h.versions) == 0 {
		e.complete = true
		return
	}
	e.lastDue = h.lastDue
	e.aged = keptFor > 0 && now-h.since > keptFor.Milliseconds()
	s := runSearch{clients: p.clients, source: p.source, history: h, since: h.since}
	if e.other != nil {
		s.since, s.known = e.other.Time, e.other.Time
	}
	limited, cancel := context.WithTimeout(ctx, sourceSearchTimeout)
	defer cancel()
	if e.complete, err = s.run(limited); err != nil && ctx.Err() == nil {
		p.log.Warn("the search for earlier runs in the source is incomplete", zap.Error(err))
	}
	e.lastRun = s.lastRun
}

// history summarises a schedule partition's log up to a time.
type history struct {
	versions map[uint64]version // the latest of each schedule, without a body, by the hash of its name
	since    int64              // no schedule is older; 0 if compaction has removed the oldest
	lastDue  int64
}

func (p *partition) readHistory(ctx context.Context, now int64) (*history, error) {
	bounds, err := p.admin.Bounds(ctx, p.topic)
	if err != nil {
		return nil, err
	}
	h, parser := &history{versions: map[uint64]version{}}, &spec.Parser{}
	err = p.readRange(ctx, p.topic, p.id, scheduler.Range{From: bounds[p.id].Start, Below: bounds[p.id].Stable}, func(rec *delay.Record) {
		if rec.Offset == 0 {
			h.since = rec.Timestamp
		}
		if string(rec.Key) == spec.ClockKey && rec.Value == nil {
			return
		}
		hash := spec.Hash(string(rec.Key))
		old, known := h.versions[hash]
		h.noteRuns(old, min(rec.Timestamp, now))
		if !known && len(h.versions) >= 2*p.limits.MaxCount {
			h.lastDue = now // There is no room to follow this schedule, so it may have been due at any time.
			return
		}
		v := version{from: rec.Timestamp}
		if _, timing, err := parser.Parse(rec); err == nil && rec.Value != nil {
			v.timing = timing
		}
		h.versions[hash] = v
	})
	for _, v := range h.versions {
		h.noteRuns(v, now)
	}
	return h, err
}

// noteRuns raises h.lastDue to the last run of a version that applied until the given time.
func (h *history) noteRuns(v version, until int64) {
	if v.timing == nil {
		return
	}
	if at, ok := v.timing.Last(max(v.from, h.lastDue), until); ok {
		h.lastDue = at
	}
}

// timeOfRun returns the scheduled time of a source record that is a regular run of one of the schedules, or else 0.
func (h *history) timeOfRun(rec *delay.Record) int64 {
	at, err := strconv.ParseInt(string(delay.Find(rec.Headers, spec.HeaderTime)), 10, 64)
	if err != nil {
		return 0
	}
	_, ours := h.versions[spec.Hash(string(rec.Key))]
	if triggered := delay.Find(rec.Headers, delay.HeaderDelayChange) != nil; triggered || !ours {
		return 0
	}
	return at
}

// runSearch looks for the latest run of a partition's schedules in their source.
type runSearch struct {
	*clients
	source  string
	history *history
	since   int64 // the search must go back to this time
	known   int64 // runs up to this time are known to be written, so finding one does not end the search

	lastRun int64
}

// run reports whether it has seen all that the source ever had since s.since, or since the run that it found.
func (s *runSearch) run(ctx context.Context) (complete bool, err error) {
	all, err := s.admin.Bounds(ctx, s.source)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	recent, why, err := s.admin.BoundsSince(ctx, time.UnixMilli(max(s.since-searchMargin, 0)), s.source)
	if err = cmp.Or(err, why[s.source]); err != nil {
		return false, err
	}
	complete = true
	for id, b := range all {
		first := recent[s.source][id].Start
		// Go one window further, for the runs of a schedule topic that was recreated.
		if err := s.searchBack(ctx, id, max(first-searchWindow, b.Start), b.Stable); err != nil {
			return false, err
		}
		if deleted := b.Start > 0 && first <= b.Start; deleted {
			complete = false
		}
	}
	return complete, nil
}

// searchBack reads the offsets [from, below) of a source partition in windows, the last one first, until one has a run.
func (s *runSearch) searchBack(ctx context.Context, id int32, from, below int64) error {
	var found int64
	for size := int64(searchWindow); from < below && found <= s.known; size *= 2 {
		window := scheduler.Range{From: max(below-size, from), Below: below}
		err := s.readRange(ctx, s.source, id, window, func(rec *delay.Record) { found = max(found, s.history.timeOfRun(rec)) })
		s.lastRun = max(s.lastRun, found)
		if err != nil {
			return err
		}
		below = window.From
	}
	return nil
}

// readRange calls each for the committed records in a range of offsets. A record is valid only during that call.
func (c *clients) readRange(ctx context.Context, topic string, id int32, r scheduler.Range, each func(*delay.Record)) error {
	if r.From >= r.Below {
		return nil
	}
	for b, err := range logread.Batches(ctx, c.fetcher.Recall(topic, id, offset.TopicID{}, []scheduler.Range{r})) {
		if err != nil {
			return err
		}
		if b.Err != nil {
			return b.Err
		}
		for i := range logread.Below(b.Records, r.Below) {
			each(&b.Records[i])
		}
	}
	return nil
}
