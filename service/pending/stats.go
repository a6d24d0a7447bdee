package pending

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/safejson"
)

const (
	maxTargets = 1000 // limits Stats.Targets, because producers choose the targets
	steps      = 48
	day        = 24 * time.Hour
	maxStep    = 365 * day
)

// defaultEdges are the boundaries of the histogram's buckets, as durations from now.
var defaultEdges = []time.Duration{
	0, time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 3 * time.Hour,
	6 * time.Hour, 12 * time.Hour, day, 3 * day, 7 * day, 30 * day,
}

// StatsQuery asks for the counts of pending records.
type StatsQuery struct {
	Filter
	// Step is the bucket width of a histogram with 48 equal buckets, which start at DueFrom or now. If Step is
	// 0, the buckets widen from a minute to weeks.
	Step time.Duration
}

// Stats counts pending records. Held records are included in every count. Records in the unknown state are
// counted only in Unknown.
type Stats struct {
	Pending    int64     `json:"pending"`
	Held       int64     `json:"held"`
	Named      int64     `json:"named"`
	Overdue    int64     `json:"overdue"`
	Snoozed    int64     `json:"snoozed,omitempty"`    // the part of Pending that a consumer has put off without failing
	Unknown    int64     `json:"unknown,omitempty"`    // records whose state is unknown, because the progress topic cannot be read
	Unreadable int64     `json:"unreadable,omitempty"` // see Listing.Unreadable
	NextDue    time.Time `json:"next_due,omitzero"`
	LastDue    time.Time `json:"last_due,omitzero"`

	Sources []TopicCount `json:"sources"` // pending records by source topic, largest count first
	Targets []TopicCount `json:"targets"`
	// OtherTargets counts the records whose target is not in Targets, which lists at most 1000 topics.
	OtherTargets int64    `json:"other_targets,omitempty"`
	Histogram    []Bucket `json:"histogram"`
	// Runs counts the runs of schedules. No other total includes them. It is nil if there is no schedule topic, or if the filter
	// can match no run.
	Runs  *Runs `json:"runs,omitempty"`
	Basis Basis `json:"basis"`
}

// TopicCount is the number of pending records of a source, or for a target.
type TopicCount struct {
	Topic string `json:"topic"`
	Count int64  `json:"count"`
}

// Bucket counts the records with From <= due time < Before. The first bucket has no From, and the last has no
// Before.
type Bucket struct {
	From   time.Time `json:"from,omitzero"`
	Before time.Time `json:"before,omitzero"`
	Count  int64     `json:"count"`
	Runs   int64     `json:"runs,omitempty"` // its part of Stats.Runs, which Count does not include
}

// Stats counts pending records by source, target and due time, and the runs of schedules by time.
func (s *Service) Stats(ctx context.Context, q StatsQuery, onRead OnRead) (*Stats, error) {
	if q.Step != 0 && (q.Step < time.Second || q.Step > maxStep) {
		return nil, invalidf("the step is %v, must be from 1s to 365 days", q.Step)
	}
	snap, err := s.snapshot(ctx, &q.Filter)
	if err != nil {
		return nil, err
	}
	runs := s.searchStatsRuns(ctx, snap.unlisted, &q, newTally(q, snap.basis.At).stats.Histogram)
	defer runs.Stop()
	s.loader.Load(ctx, snap.partitions)
	var stats *Stats
	err = s.withLog(func(log Log) (err error) {
		stats, err = s.stats(ctx, log, snap, q, onRead)
		return err
	})
	if err != nil {
		return nil, err
	}
	stats.addRuns(runs.Wait())
	return stats, context.Cause(ctx)
}

func (s *Stats) addRuns(runs *Runs) {
	if runs == nil {
		return
	}
	s.Runs = runs
	for i := range s.Histogram {
		b := &s.Histogram[i]
		b.Runs = runs.between(b.From, cmp.Or(b.Before, runs.Before))
	}
}

func (s *Service) stats(ctx context.Context, log Log, snap *snapshot, q StatsQuery, onRead OnRead) (*Stats, error) {
	t := newTally(q, snap.basis.At)
	err := runAll(ctx, log, snap.finders(&q.Filter), s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
		return fd.run(ctx, t.add)
	})
	if err != nil {
		return nil, err
	}
	stats := &t.stats
	stats.Sources = largestFirst(t.sources)
	stats.Targets = largestFirst(t.targets)
	stats.Basis = snap.describe()
	stats.Unreadable, _ = snap.unreadable()
	if stats.Pending > 0 {
		stats.NextDue = safejson.Time(t.next)
		stats.LastDue = safejson.Time(t.last)
	}
	return stats, nil
}

type tally struct {
	now   int64
	edges []int64

	mu               sync.Mutex // guards the fields below
	stats            Stats
	next, last       int64
	sources, targets map[string]int64
}

func newTally(q StatsQuery, now time.Time) *tally {
	t := &tally{now: now.UnixMilli(), sources: map[string]int64{}, targets: map[string]int64{}}
	if q.Step == 0 {
		for _, d := range defaultEdges {
			t.edges = append(t.edges, now.Add(d).UnixMilli())
		}
	} else {
		start := q.DueFrom
		if start.IsZero() {
			start = now.Truncate(q.Step)
		}
		for i := range int64(steps + 1) {
			t.edges = append(t.edges, start.UnixMilli()+i*q.Step.Milliseconds())
		}
	}
	t.stats.Histogram = make([]Bucket, len(t.edges)+1)
	for i, edge := range t.edges {
		t.stats.Histogram[i].Before = safejson.Time(edge)
		t.stats.Histogram[i+1].From = safejson.Time(edge)
	}
	return t
}

func (t *tally) add(w *matchSet) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	byTarget := make([]int64, len(w.targets))
	before := t.stats.Pending
	for _, e := range w.entries {
		if e.is(unknown) {
			t.stats.Unknown++
			continue
		}
		t.stats.Pending++
		if t.stats.Pending == 1 {
			t.next = e.due
			t.last = e.due
		}
		t.next = min(t.next, e.due)
		t.last = max(t.last, e.due)
		byTarget[e.target]++
		i, onEdge := slices.BinarySearch(t.edges, e.due)
		t.stats.Histogram[i+int(one(onEdge))].Count++
		t.stats.Held += one(e.is(held))
		t.stats.Named += one(e.is(named))
		t.stats.Snoozed += one(e.is(snoozed))
		t.stats.Overdue += one(e.due < t.now)
	}
	t.sources[w.p.topic] += t.stats.Pending - before
	for id, n := range byTarget {
		if _, known := t.targets[w.targets[id]]; known || n > 0 && len(t.targets) < maxTargets {
			t.targets[w.targets[id]] += n
		} else {
			t.stats.OtherTargets += n
		}
	}
	return nil
}

func one(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func largestFirst(counts map[string]int64) []TopicCount {
	all := []TopicCount{}
	for topic, n := range counts {
		if n > 0 {
			all = append(all, TopicCount{topic, n})
		}
	}
	slices.SortFunc(all, func(a, b TopicCount) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Topic, b.Topic)) })
	return all
}
