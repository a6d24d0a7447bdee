package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unique"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/service/cluster/topicadmin"
)

const (
	// maxPeriods is how many earlier timing settings of a schedule are kept, so that its last run is still known after
	// a pause or a change.
	maxPeriods = 4
	// minInvalid is how many invalid schedules a partition may keep for a listing, in addition to schedules.max_count.
	minInvalid = 10_000
	// idleAfter is how old the schedule runner's last commit may be before the runner is reported as stopped. A working runner
	// commits every 5 s.
	idleAfter = 30 * time.Second
	// gapShown is how long a listing warns of runs that may be missing after a start without a commit.
	gapShown = 7 * 24 * time.Hour
)

// version is a schedule as its latest record in one partition defines it.
type version struct {
	spec.Definition // without the value and the other headers

	partition int32
	offset    int64
	written   int64
	size      int
	timing    *spec.Timing // nil if the version is invalid
	problem   error
	periods   []period      // the recent timing settings, oldest first; the last is the current one
	record    *delay.Record // the whole record; nil unless the caller of load asked for it
	// forgotten is true if the schedule may have had timing settings before those in periods.
	forgotten bool
	selected  bool // its record matches the selector of load
	first     *firstRun
	firstAge  time.Duration // spec.Outcome.FirstAge
	from      int64         // spec.Outcome.From
	// unchangedFrom is the offset of the first record that all later ones only repeat. It needs the whole records.
	unchangedFrom int64
}

// period is one of a schedule's timing settings, with the time at which it took effect.
type period struct {
	timing *spec.Timing
	since  int64
}

type partition struct {
	index    int32
	versions map[string]*version
	ledger   *spec.Ledger
	lastRuns map[string]pastRun     // of replaced and deleted versions that were kept whole; nil unless the whole topic is loaded
	whole    func(name string) bool // whether to keep a schedule's whole record
	records  int64                  // the number applied
	end      int64
	progress *spec.WrittenRuns // up to which time the partition's runs are written; nil if no schedule runner has started
}

// topic is the state of a schedule topic.
type topic struct {
	name, id   string
	partitions []*partition
	maxRecord  int  // 0 if unknown
	stopped    bool // a wrong topic setting or a missing source prevents all runs
	omitted    int  // the invalid schedules that were not kept
	commitLost bool // a runner has run a partition, but its commit is gone and has no copy
	warnings   []string
	deletions  []Deletion // only of a selector's keys
}

// load reads the schedules of a topic that sel selects, or all for nil. Only then is the use of the limits known. It keeps a schedule's
// value and headers only if whole returns true for its name.
func (s *Service) load(ctx context.Context, info kafkaadmin.TopicInfo, sel *selector, whole func(name string) bool) (*topic, error) {
	bounds, err := s.admin.Bounds(ctx, info.Name)
	if err != nil {
		return nil, err
	}
	t := &topic{name: info.Name, id: info.ID.String()}
	for i := range int32(len(bounds)) {
		t.partitions = append(t.partitions, &partition{index: i, whole: whole, end: bounds[i].Stable})
	}
	s.readSettings(ctx, t)
	s.readProgress(ctx, t)
	for _, p := range t.partitions {
		switch {
		case sel == nil:
			err = s.loadAll(ctx, t, p, bounds[p.index].Start)
		case !sel.truncated && s.hasSource(sel, t.name):
			err = s.loadMatches(ctx, t, p, bounds[p.index].Start, sel)
		}
		if err != nil {
			return nil, err
		}
	}
	if t.omitted > 0 {
		t.warnf("%d more invalid records are not listed: see its dead letters", t.omitted)
	}
	return t, context.Cause(ctx)
}

func keepNone(string) bool { return false }

func keepAll(string) bool { return true }

func (s *Service) loadAll(ctx context.Context, t *topic, p *partition, from int64) error {
	s.reset(t, p)
	p.lastRuns = map[string]pastRun{}
	return s.read(ctx, t.name, p.index, from, p.end, func(rec *delay.Record) {
		v := s.applyMasked(p, rec)
		if v != nil && v.problem != nil && !p.whole(v.Name) && len(p.versions) > s.limits.MaxCount+minInvalid {
			delete(p.versions, v.Name) // max_count ignores invalid schedules, so limit them here.
			t.omitted++
		}
	})
}

// reset prepares a partition for the first record of its log.
func (s *Service) reset(t *topic, p *partition) {
	quota := spec.NewQuota(s.limits.MaxCount, int64(s.limits.MaxBytes), cmp.Or(p.progress, &spec.WrittenRuns{}).Refusals)
	quota.Truncate(p.end)
	p.ledger = spec.NewLedger(t.id, quota)
	p.ledger.Mask = s.mask.Refusal
	p.versions = map[string]*version{}
	p.records = 0
}

// applyMasked is partition.apply for a stored record.
func (s *Service) applyMasked(p *partition, rec *delay.Record) *version {
	v, _ := p.apply(rec)
	s.maskProblem(v, rec)
	return v
}

// maskProblem hides the masked headers that the problem of an invalid schedule quotes. v may be nil.
func (s *Service) maskProblem(v *version, rec *delay.Record) {
	if v == nil || v.problem == nil {
		return
	}
	why := delay.Refusal{Reason: delay.ReasonMalformedHeader, Detail: v.problem.Error()}
	if masked := s.mask.Refusal(rec, &why); masked != why.Detail {
		v.problem = errors.New(masked)
	}
}

// apply updates the partition's schedules with the next record of its log, as the runner does. It returns the new version, which is
// nil for a deletion or an ignored record, and why the record is refused.
func (p *partition) apply(rec *delay.Record) (_ *version, problem error) {
	compacted := rec.Offset > p.records
	p.records++
	name := string(rec.Key)
	if name == "" { // A record without a key names no schedule. The runner dead-letters it.
		return nil, nil
	}
	old := cmp.Or(p.versions[name], &version{})
	var repairFrom int64
	if p.progress != nil {
		repairFrom = p.progress.Offsets.Repair
	}
	o := p.ledger.Apply(rec, spec.InForce{Timing: old.timing, Size: old.size, Offset: old.offset}, repairFrom)
	if o.Refusal != nil {
		problem = errors.New(o.Refusal.Detail)
	}
	if o.Ignored {
		return nil, problem
	}
	if p.lastRuns != nil && p.whole(name) && !o.Timing.Equal(old.timing) {
		if last := later(p.lastRuns[name], old.lastDue(rec.Timestamp)); last.at != 0 {
			p.lastRuns[name] = last
		}
	}
	if rec.Value == nil {
		delete(p.versions, name)
		return nil, nil
	}
	v := &version{
		Definition: o.Definition, timing: o.Timing, problem: problem, size: o.Definition.Size(), from: o.From, firstAge: o.FirstAge,
		partition: p.index, offset: rec.Offset, written: rec.Timestamp, periods: old.periods, first: old.first,
	}
	if p.whole(name) {
		inForce := *rec
		if o.KeptPause {
			inForce.Headers = p.ledger.Repair(name, &o.Definition).Headers
		}
		v.record = new(clone.Record(&inForce))
	}
	v.unchangedFrom = rec.Offset
	if repeats(old.record, v.record) {
		v.unchangedFrom = old.unchangedFrom
	}
	v.Name = name // These texts are shared, so that a full topic fits setup.ScheduleSearchMemory.
	v.Target = unique.Make(v.Target).Value()
	v.Zone = unique.Make(v.Zone).Value()
	v.Value = nil
	v.Headers = nil
	if o.First != 0 && o.First <= rec.Timestamp {
		unsure := compacted && wall.Since(time.UnixMilli(rec.Timestamp)) > spec.CompactionLag
		if p.progress != nil && rec.Offset < p.progress.Offsets.Exact {
			unsure = unsure || old.timing != nil || rec.Timestamp-o.First > spec.FirstRunAge.Milliseconds()
		}
		v.first = &firstRun{timing: o.Timing, at: o.First, written: rec.Timestamp, offset: rec.Offset, unsure: unsure}
	}
	v.forgotten = old.forgotten
	if old.periods == nil {
		v.forgotten = compacted
	}
	if !v.timing.Equal(old.timing) {
		v.forgotten = v.forgotten || len(v.periods) > maxPeriods
		v.periods = append(v.periods[max(0, len(v.periods)-maxPeriods):], period{v.timing, max(rec.Timestamp, o.From)})
	}
	p.versions[name] = v
	return v, problem
}

// read calls the function each for every record in [from, below). A record is valid only during that call.
func (s *Service) read(ctx context.Context, topic string, partition int32, from, below int64, each func(*delay.Record)) error {
	if from >= below {
		return nil
	}
	for b, err := range logread.Batches(ctx, s.fetcher.Open(topic, partition, from)) {
		if err == nil {
			err = b.Err
			if b.Truncated {
				err = errors.New("the log was truncated: try again")
			}
		}
		if err != nil {
			return fmt.Errorf("read %s/%d: %w", topic, partition, err)
		}
		records := logread.Below(b.Records, below)
		for i := range records {
			each(&records[i])
		}
		if b.Next >= below {
			return nil
		}
	}
	return fmt.Errorf("read %s/%d: %w", topic, partition, logread.ErrEnd)
}

func (t *topic) warnf(format string, args ...any) {
	t.warnings = append(t.warnings, t.name+": "+fmt.Sprintf(format, args...))
}

func (s *Service) readSettings(ctx context.Context, t *topic) {
	all, err := topicadmin.Settings(ctx, s.admin, t.name)
	if err != nil {
		t.warnf("its settings were not checked: %v", err)
	}
	settings := all[t.name]
	t.maxRecord, _ = strconv.Atoi(settings["max.message.bytes"])
	problems, stops := spec.CheckTopic(settings)
	if source, read := s.config.ScheduleSource(t.name); !read {
		problems = append(problems, "no source reads "+source+": add it to sources")
		stops = true
	}
	t.stopped = stops
	if stops {
		t.warnf("its schedules have no runs: %s", strings.Join(problems, "; "))
	} else if len(problems) > 0 {
		t.warnf("%s", strings.Join(problems, "; "))
	}
}

func (s *Service) readProgress(ctx context.Context, t *topic) {
	commits, err := s.readCommits(ctx, t)
	oldest := wall.Now().UnixMilli()
	for i, p := range t.partitions {
		if err == nil {
			p.progress, err = spec.ReadProgress(commits[int32(i)].Metadata, t.id)
		}
		if p.progress != nil {
			p.progress.Offsets = p.progress.OffsetsOr(commits[int32(i)].Offset).Below(p.end)
		}
		if p.progress != nil && p.progress.Gap != nil && wall.Since(time.UnixMilli(p.progress.Gap.To)) < gapShown {
			t.warnf("in partition %d, %s", i, p.progress.Gap.Describe())
		}
		oldest = min(oldest, cmp.Or(p.progress, &spec.WrittenRuns{}).Time)
	}
	switch at := time.UnixMilli(oldest); {
	case err != nil:
		t.warnf("last and skipped runs are unknown: %v", err)
	case t.commitLost:
		t.warnf("its commit is gone and has no copy, so last and skipped runs are unknown: a scheduler will report the gap")
	case oldest == 0:
		t.warnf("no scheduler has started on it yet, and runs begin only then")
	case wall.Since(at) > idleAfter:
		t.warnf("no runs were written since %s: check that a scheduler is running (scheduler status)", at.UTC().Format(time.RFC3339))
	}
}

// names returns the sorted names of the topic's schedules.
func (t *topic) names() (names []string) {
	for _, p := range t.partitions {
		names = slices.AppendSeq(names, maps.Keys(p.versions))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// find returns the schedule with the given name from every partition that has one, the most recently written first.
func (t *topic) find(name string) (found []*version) {
	for _, p := range t.partitions {
		if v := p.versions[name]; v != nil {
			found = append(found, v)
		}
	}
	slices.SortStableFunc(found, func(a, b *version) int { return cmp.Compare(b.written, a.written) })
	return found
}
