package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
	starts "delay-scheduler/internal/offset/evidence"
)

const (
	// searchWindow is how many offsets at the end of a source partition are searched first. Each further window is twice as long.
	searchWindow = 1000
	// searchMargin is how much earlier than a time its runs may be stamped in the source, in ms. It covers lead and clock skew.
	searchMargin = 60_000
	// scheduleGroupSuffix ends the name of every group that runs schedules.
	scheduleGroupSuffix = "-schedules"
)

// otherCommit is a usable commit for the partition from another scheduler group, or from a checkpoint.
type otherCommit struct {
	*spec.WrittenRuns

	group  string
	offset int64
}

// gather collects the evidence for decideStart.
func (p *partition) gather(ctx context.Context, c kafkaio.Claim, now int64) (*evidence, error) {
	own, err := spec.ReadProgress(c.Metadata, p.topicID.String())
	if err != nil {
		return nil, err
	}
	ctx, cancel := p.untilStop(ctx)
	defer cancel()
	e := &evidence{own: own, foreign: own == nil && c.Committed >= 0}
	if own != nil {
		limited, cancel := context.WithTimeout(ctx, lookup.TrustedWait)
		defer cancel()
		e.other = p.findOtherCommit(limited, now)
	} else {
		e.other = p.findOtherCommit(ctx, now)
		p.gatherRuns(ctx, e, now)
	}
	if own != nil {
		p.completeOffsets(ctx, own, c.Committed)
	}
	if e.other != nil {
		p.completeOffsets(ctx, e.other.WrittenRuns, e.other.offset)
	}
	switch decideStart(e) {
	case resumeOwn:
		p.noteCompaction(ctx, own, c.Committed, now)
	case resumeOther:
		p.noteCompaction(ctx, e.other.WrittenRuns, e.other.offset, now)
	case resumeCheckpoint:
		p.noteCompaction(ctx, e.checkpoint.WrittenRuns, e.checkpoint.offset, now)
	case beginNow, beginEarlier, beginWithGap:
	}
	return e, context.Cause(ctx)
}

// completeOffsets gives Offsets to a commit that lacks them. Its offset stays at a record whose dead letter waits, but it has acted
// on every record that is older than its time.
func (p *partition) completeOffsets(ctx context.Context, progress *spec.WrittenRuns, committed int64) {
	if progress.Offsets != nil {
		return
	}
	readBefore := progress.Time - spec.Notice.Milliseconds()
	p.insist(ctx, func() error {
		offsets, err := p.findOffsets(ctx, committed, readBefore, readBefore)
		progress.Offsets = &offsets
		return err
	})
}

// lookUp repeats attempt until it has an answer or is given up. Meanwhile the status says what the runs wait for.
func (p *partition) lookUp(ctx context.Context, name string, attempt func(context.Context) error) {
	p.status.fail(fmt.Errorf("%s has not ended yet", name))
	err := lookup.Run(ctx, attempt, func(err error) { p.status.fail(fmt.Errorf("%s has failed, and is repeated: %w", name, err)) })
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		p.log.Warn(name+" is incomplete", zap.Error(err))
	}
	p.status.update(func(s *state) { s.err = nil })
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
	const name = "the search for other groups that have run these schedules"
	search := p.admin.NewCommitSearch(p.config.ScheduleGroup(), map[string][]int32{p.topic: {p.id}}, spec.ProgressPrefix)
	began := time.Now()
	p.lookUp(ctx, name, search.Continue)
	if search.Refusal != nil {
		p.log.Warn(name+" is incomplete", zap.Error(search.Refusal))
	}
	now += time.Since(began).Milliseconds()
	for _, commit := range search.Found.CommitsOf(p.topic, p.id) {
		progress, _ := spec.ReadProgress(commit.Metadata, p.topicID.String())
		switch {
		case progress == nil, !strings.HasSuffix(commit.Group, scheduleGroupSuffix):
		case p.isAhead(progress, now):
		case furthest == nil || progress.Compare(furthest.WrittenRuns) > 0:
			furthest = &otherCommit{WrittenRuns: progress, group: commit.Group, offset: commit.Offset}
		}
	}
	return furthest
}

// isAhead reports whether a commit was written by a wrong clock. It would stop all runs.
func (p *partition) isAhead(progress *spec.WrittenRuns, now int64) bool {
	return progress.Time > now+lead+p.config.Clock.MaxSkew.Milliseconds()
}

// gatherRuns finds out when a run was last due, and when one was last written.
func (p *partition) gatherRuns(ctx context.Context, e *evidence, now int64) {
	var h *history
	read := p.insist(ctx, func() (err error) {
		h, err = p.readHistory(ctx, now)
		return err
	})
	if !read {
		return
	}
	if len(h.versions) == 0 {
		e.complete = true
		return
	}
	if !e.foreign { // Whoever has set the commit by hand does not want the old one back.
		p.gatherCheckpoint(ctx, e, h)
	}
	if e.checkpoint != nil {
		return
	}
	e.lastDue = h.lastDue
	var runningSince int64
	if e.lastDue > 0 {
		runningSince = p.findRunningSince(ctx)
		e.aged = now-h.since > p.findKeptFor(ctx).Milliseconds()
		e.owedFrom = max(runningSince, h.since)
	}
	s := runSearch{clients: p.clients, source: p.source, history: h, since: h.since}
	if e.other != nil {
		s.since = e.other.Time
		s.known = e.other.Time
	}
	const name = "the search for earlier runs in the source"
	p.lookUp(ctx, name, func(ctx context.Context) (err error) {
		e.complete, err = s.run(ctx)
		if isUnreadable(err) {
			p.log.Warn(name+" is incomplete", zap.Error(err))
			return nil
		}
		return err
	})
	e.lastRun = s.lastRun

	firstRunsFrom := now
	if e.neverRan() {
		firstRunsFrom = cmp.Or(runningSince, now) - spec.Day.Milliseconds()
	}
	p.insist(ctx, func() (err error) {
		e.offsets, err = p.findOffsets(ctx, 0, firstRunsFrom, e.writtenUpTo()-spec.Notice.Milliseconds())
		return err
	})
}

// insist repeats a read of the schedule topic, without which no run can be written in any case. It returns false if ctx ends first.
func (p *partition) insist(ctx context.Context, read func() error) bool {
	for err := read(); err != nil; err = read() {
		p.status.fail(fmt.Errorf("read the schedules: %w", err))
		if !wait.Sleep(ctx, recheckAfter) {
			return false
		}
	}
	return true
}

// findOffsets returns the offsets with which first runs and repairs begin at the records that were appended at the given times.
// None is below the offset from.
func (p *partition) findOffsets(ctx context.Context, from, firstRunsFrom, repairsFrom int64) (spec.Offsets, error) {
	o := spec.Offsets{First: from, Repair: from}
	bounds, err := p.admin.Bounds(ctx, p.topic)
	if err != nil {
		return o, err
	}
	rest := kafkaio.Range{From: max(from, bounds[p.id].Start), Below: bounds[p.id].Stable}
	err = p.readRange(ctx, p.topic, p.id, rest, anyError, func(rec *delay.Record) {
		if rec.Timestamp < firstRunsFrom {
			o.First = rec.Offset + 1
		}
		if rec.Timestamp < repairsFrom {
			o.Repair = rec.Offset + 1
		}
	})
	o.Began = o.First
	return o, err
}

// findKeptFor returns how long the brokers keep commits.
func (p *partition) findKeptFor(ctx context.Context) time.Duration {
	search := p.admin.RetentionLookup(p.log).Begin(nil)
	p.lookUp(ctx, "the lookup of offsets.retention.minutes", search.Continue)
	var facts starts.Facts
	search.AddTo(&facts, starts.Partition{}, nil)
	return facts.KeptFor
}

// findRunningSince returns since when the group is known to run schedules: in this process, or on another partition of the topic.
func (p *partition) findRunningSince(ctx context.Context) int64 {
	since := p.now() - time.Since(p.started).Milliseconds()
	p.lookUp(ctx, "the lookup of the other partitions' commits", func(ctx context.Context) error {
		commits, err := p.admin.LastCommitted(ctx, p.config.ScheduleGroup(), p.topic)
		for _, c := range commits[p.topic] {
			if progress, _ := spec.ReadProgress(c.Metadata, p.topicID.String()); progress != nil {
				since = min(since, progress.Began)
			}
		}
		return err
	})
	return since
}

// history summarises a schedule partition's log up to a time.
type history struct {
	versions   map[uint64]latest // by the hash of the schedule's name
	since      int64             // no schedule is older; 0 if compaction has removed the oldest
	lastDue    int64             // a first run counts from when its schedule was written
	overflowed bool              // versions lacks some schedules
}

// latest is a schedule's latest version, and its latest spec.Outcome.First with the time of that record.
type latest struct {
	timing              *spec.Timing
	from, offset        int64
	first, firstWritten int64
}

func (p *partition) readHistory(ctx context.Context, now int64) (*history, error) {
	bounds, err := p.admin.Bounds(ctx, p.topic)
	if err != nil {
		return nil, err
	}
	h := &history{versions: map[uint64]latest{}}
	ledger := spec.NewLedger(p.topicID.String(), spec.NewQuota(2*p.limits.MaxCount, math.MaxInt64, spec.Refusals{}))
	err = p.readRange(ctx, p.topic, p.id, kafkaio.Range{From: bounds[p.id].Start, Below: bounds[p.id].Stable}, anyError, func(rec *delay.Record) {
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
			h.overflowed = true
			return
		}
		v := old
		v.from = rec.Timestamp
		v.offset = rec.Offset
		o := ledger.Apply(rec, spec.InForce{Timing: old.timing, Offset: old.offset}, 0)
		if !o.Ignored {
			v.timing = o.Timing
		}
		if o.First != 0 && o.First <= now {
			v.first = o.First
			v.firstWritten = rec.Timestamp
			h.lastDue = max(h.lastDue, o.First, min(rec.Timestamp, now))
		}
		h.versions[hash] = v
	})
	for _, v := range h.versions {
		h.noteRuns(v, now)
	}
	return h, err
}

// noteRuns raises h.lastDue to the last run of a version that applied until the given time.
func (h *history) noteRuns(v latest, until int64) {
	if v.timing == nil {
		return
	}
	if at, ok := v.timing.Last(max(v.from, h.lastDue), until); ok {
		h.lastDue = at
	}
}

// timeOfRun returns the time, as in h.lastDue, of a source record that is a regular run of one of the schedules, or else 0.
func (h *history) timeOfRun(rec *delay.Record) int64 {
	at, err := strconv.ParseInt(string(delay.Find(rec.Headers, delay.HeaderScheduleTime)), 10, 64)
	if err != nil {
		return 0
	}
	v, ours := h.versions[spec.Hash(string(rec.Key))]
	if triggered := delay.Find(rec.Headers, delay.HeaderDelayChange) != nil; triggered || !ours {
		return 0
	}
	if at == v.first { // The run's due time is the better witness if compaction has left only a rewrite of its record.
		due, _ := strconv.ParseInt(string(delay.Find(rec.Headers, delay.HeaderDeliverAt)), 10, 64)
		return max(at, min(due, v.firstWritten))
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

	ends    map[int32]kafkaadmin.Bounds // the source's at the first attempt
	lastRun int64
}

// checkVisible returns an error while an open transaction hides records that the source had when the search began.
func (s *runSearch) checkVisible(now map[int32]kafkaadmin.Bounds) error {
	if s.ends == nil {
		s.ends = now
	}
	for id, b := range now {
		if b.Stable < min(s.ends[id].End, b.End) {
			return fmt.Errorf("a transaction is open at offset %d of %s/%d", b.Stable, s.source, id)
		}
	}
	return nil
}

// run reports whether it has seen all that the source ever had since s.since, or since the run that it found.
func (s *runSearch) run(ctx context.Context) (complete bool, err error) {
	all, err := s.admin.Bounds(ctx, s.source)
	if errors.Is(err, connection.ErrUnknownTopic) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	if err := s.checkVisible(all); err != nil {
		return false, err
	}
	recent, why, err := s.admin.BoundsSince(ctx, time.UnixMilli(max(s.since-searchMargin, 0)), s.source)
	err = cmp.Or(err, why[s.source])
	if err != nil {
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
		window := kafkaio.Range{From: max(below-size, from), Below: below}
		err := s.readRange(ctx, s.source, id, window, isUnreadable, func(rec *delay.Record) {
			at := s.history.timeOfRun(rec)
			s.lastRun = max(s.lastRun, at)
			if delay.Find(rec.Headers, delay.HeaderDelayCarry) == nil { // The copy of an old run lies after later runs.
				found = max(found, at)
			}
		})
		if err != nil {
			return err
		}
		below = window.From
	}
	return nil
}

// readRange calls each for the committed records in a range of offsets. See logread.Search.
func (c *clients) readRange(ctx context.Context, topic string, id int32, r kafkaio.Range, final func(error) bool, each func(*delay.Record)) error {
	if r.From >= r.Below {
		return nil
	}
	return logread.Search(ctx, c.fetcher.Recall(topic, id, offset.TopicID{}, []kafkaio.Range{r}), final, each)
}

func anyError(error) bool { return true }

// isUnreadable reports whether reading again would fail in the same way.
func isUnreadable(err error) bool {
	return kafkaadmin.Refused(err) || errors.Is(err, kafkaio.ErrBatchTooLarge)
}
