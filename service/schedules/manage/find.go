package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
)

// MaxFound is the most schedules that Find keeps. Each takes about 500 bytes.
const MaxFound = 100_000

// Found has the schedules that match a Selection.
type Found struct {
	// Matched counts the schedules. A name in several partitions of one topic counts once.
	Matched int
	// Truncated is true if more than MaxFound match. Matched and CountRuns then give lower bounds.
	Truncated bool
	// Unreadable is a sentence about the schedules that could not be compared, and may be wanted. It is empty if there are none.
	Unreadable string
	// Warnings are about the topics, such as that no scheduler writes their runs.
	Warnings []string

	service *Service
	topics  []*topic
	now     int64
}

// Find streams the schedule topics, and keeps only the schedules that match. The error wraps acl.ErrDenied if an ACL is missing,
// the cause of ctx if that has ended, and ErrInvalid for an invalid selection.
func (s *Service) Find(ctx context.Context, selection Selection) (*Found, error) {
	found, err := s.find(ctx, selection)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("read the schedules: %w", context.Cause(ctx))
	}
	return found, connection.WrapForbidden(err)
}

func (s *Service) find(ctx context.Context, selection Selection) (*Found, error) {
	sel, err := s.compile(selection)
	if err != nil {
		return nil, err
	}
	sel.room = cmp.Or(selection.MaxFound, MaxFound)
	infos, _, err := s.topics(ctx, "")
	if err != nil {
		return nil, err
	}
	f := &Found{service: s}
	for _, info := range infos {
		if sel.truncated || !s.hasSource(sel, info.Name) {
			continue
		}
		t, err := s.load(ctx, info, sel, keepNone)
		if err != nil {
			return nil, err
		}
		f.topics = append(f.topics, t)
		f.Matched += len(t.names())
		f.Warnings = append(f.Warnings, t.warnings...)
	}
	f.Truncated = sel.truncated
	f.Unreadable = sel.unreadableNote()
	f.now = wall.Now().UnixMilli()
	return f, nil
}

func (s *Service) hasSource(sel *selector, topic string) bool {
	source, _ := s.config.ScheduleSource(topic)
	return matchesAny(sel.sources, source)
}

func (sel *selector) unreadableNote() string {
	if sel.unreadable == 0 {
		return ""
	}
	return fmt.Sprintf("the filter leaves out %s whose value or name is masked or cannot be decoded, such as the one at %s",
		human.Plural(sel.unreadable, "schedule"), sel.example)
}

// HasTopics reports whether any schedule topic was searched.
func (f *Found) HasTopics() bool { return len(f.topics) > 0 }

// Topics returns the schedule topics that have a match.
func (f *Found) Topics() (names []string) {
	for _, t := range f.topics {
		if slices.ContainsFunc(t.partitions, func(p *partition) bool { return len(p.versions) > 0 }) {
			names = append(names, t.name)
		}
	}
	return names
}

// Schedules describes the first matches by topic and name, as List does.
func (f *Found) Schedules(limit int) (schedules []Schedule) {
	for _, t := range f.topics {
		rows := f.service.sorted(t, "")
		for _, row := range rows[:min(len(rows), limit-len(schedules))] {
			schedules = append(schedules, f.service.describe(t, t.find(row.name), f.now, 1))
		}
	}
	return schedules
}

// CountRuns counts the matches' coming runs by their scheduled times, without jitter. edges must ascend, and count i is for the period
// from edges[i] (inclusive) to edges[i+1]. Runs that are written already are pending records, and do not count. It fails if ctx ends.
func (f *Found) CountRuns(ctx context.Context, edges ...time.Time) ([]int64, error) {
	if len(edges) < 2 {
		return nil, nil
	}
	c := runCounter{counts: make([]int64, len(edges)-1), crons: map[cronSpan]int64{}}
	for _, edge := range edges {
		c.edges = append(c.edges, edge.UnixMilli())
	}
	for _, t := range f.topics {
		if t.stopped {
			continue
		}
		for _, p := range t.partitions {
			for _, v := range p.versions {
				if ctx.Err() != nil {
					return nil, fmt.Errorf("count the runs of schedules: %w", context.Cause(ctx))
				}
				c.addVersion(p, v, f.now)
			}
		}
	}
	for span, schedules := range c.crons {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("count the runs of schedules: %w", context.Cause(ctx))
		}
		c.add(span.after, span.upTo, schedules, span.cron.Next, span.cron.Count)
	}
	return c.counts, nil
}

// runCounter counts runs by period.
type runCounter struct {
	edges  []int64
	counts []int64
	crons  map[cronSpan]int64 // the number of schedules that share each, so that it is counted once
}

type cronSpan struct {
	cron        *calendar.Cron
	after, upTo int64
}

func (c *runCounter) addVersion(p *partition, v *version, now int64) {
	if v.timing == nil || v.Paused {
		return
	}
	if v.first.isWaiting(p, now) && v.first.at >= c.edges[0] && v.first.at < c.edges[len(c.counts)] {
		c.counts[c.period(v.first.at)]++
	}
	after := max(now, v.from, v.Start-1, c.edges[0]-1)
	if p.progress != nil {
		after = max(after, p.progress.Time)
	}
	upTo := c.edges[len(c.counts)] - 1
	upTo = min(upTo, cmp.Or(v.End, upTo))
	if cron := v.timing.Cron(); cron != nil {
		c.crons[cronSpan{cron, after, upTo}]++
		return
	}
	c.add(after, upTo, 1, v.timing.Next, func(after, upTo int64) int64 { return countInterval(v.timing, after, upTo) })
}

func countInterval(t *spec.Timing, after, upTo int64) int64 {
	total, _ := t.Between(after, upTo, 0)
	return total
}

// add counts the runs in (after, upTo] of that many equal schedules. It visits only the periods that have a run.
func (c *runCounter) add(after, upTo, schedules int64, next func(after int64) (int64, bool), count func(after, upTo int64) int64) {
	for at, ok := next(after); ok && at <= upTo; at, ok = next(after) {
		i := c.period(at)
		end := min(upTo, c.edges[i+1]-1)
		c.counts[i] += schedules * count(after, end)
		after = end
	}
}

func (c *runCounter) period(at int64) int {
	return sort.Search(len(c.counts), func(i int) bool { return at < c.edges[i+1] })
}
