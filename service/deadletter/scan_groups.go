package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/axiomhq/hyperloglog"

	"delay-scheduler/delay"
)

// Groups implements Querier. Without a store, every error group is open.
func (s *Scanner) Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error) {
	if len(states) > 0 && !slices.Contains(states, GroupOpen) {
		return nil, fmt.Errorf("filter error groups by state %s: %w", states[0], ErrNoStore)
	}
	f.States = nil
	c := newScanGroups(s.opts.Now())
	err := s.scan(ctx, f, func(m *matcher) visitor {
		deltas := groupDeltas{total: c}
		return func(records []delay.Record) error {
			for n := range records {
				if m.prefilter(&records[n]) && (!m.needsIncident || m.read() != nil) {
					deltas.add(m, records[n].Key)
				}
			}
			deltas.flush()
			return nil
		}
	})
	if err != nil {
		return nil, err
	}
	return c.groups(), nil
}

const (
	// maxScanGroups limits how many error groups a scan collects, to bound its memory: their keys take up to about 50 MB.
	maxScanGroups = 10_000
	// otherGroups is the id of the catch-all group for errors beyond maxScanGroups.
	otherGroups GroupID = "0000000000000000"
)

type scanGroups struct {
	hour int64 // an hour ago, in epoch ms

	mu    sync.Mutex // guards known
	known map[GroupID]*scanGroup
}

func newScanGroups(now time.Time) *scanGroups {
	return &scanGroups{hour: now.Add(-time.Hour).UnixMilli(), known: map[GroupID]*scanGroup{}}
}

type scanGroup struct {
	Group
	first, last int64 // epoch ms
	keys        *hyperloglog.Sketch
}

// add merges the counts of one fetched batch into the scan's error groups, and resets deltas for reuse.
func (c *scanGroups) add(deltas []*groupDelta, keys []groupKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range deltas {
		g := c.known[s.id]
		if g == nil {
			g = c.newGroup(s)
		}
		g.Count += s.count
		g.Rate += float64(s.recent)
		if s.first < g.first {
			g.first = s.first
			g.Sample = s.sample
		}
		g.last = max(g.last, s.last)
		s.count = 0
		s.recent = 0
		s.total = g
	}
	for _, k := range keys {
		k.group.total.keys.Insert(k.key)
	}
}

// newGroup creates an error group. Once there are maxScanGroups, it returns the catch-all group instead.
func (c *scanGroups) newGroup(s *groupDelta) *scanGroup {
	g := &scanGroup{first: s.first, last: s.last, keys: NewKeySketch(), Group: Group{
		ID: s.id, Topic: s.topic, Reason: s.reason, Class: s.class, Pattern: s.pattern, Sample: s.sample, State: GroupOpen,
	}}
	if len(c.known) >= maxScanGroups {
		if others := c.known[otherGroups]; others != nil {
			return others
		}
		g.Group = Group{
			ID: otherGroups, State: GroupOpen, Sample: s.sample,
			Pattern: fmt.Sprintf("all other errors: there are more than %d groups; select fewer topics or a shorter time range", maxScanGroups),
		}
	}
	c.known[g.ID] = g
	return g
}

func (c *scanGroups) groups() []Group {
	all := make([]Group, 0, len(c.known))
	for _, g := range c.known {
		g.Open = g.Count
		g.Keys = int64(g.keys.Estimate())
		g.First = timeOf(g.first)
		g.Last = timeOf(g.last)
		all = append(all, g.Group)
	}
	slices.SortFunc(all, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Open, a.Open), b.Last.Compare(a.Last), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// groupDelta is what one fetched batch of records adds to an error group's counts.
type groupDelta struct {
	id                            GroupID
	topic, reason, class, pattern string

	count, recent int64 // recent counts the records of the last hour
	first, last   int64 // epoch ms
	sample        string
	total         *scanGroup // where the last batch was added
}

// groupKey is the key of a record in the current batch.
type groupKey struct {
	group *groupDelta
	key   []byte
}

// add counts a record, and reports whether it is the group's first in this batch.
func (g *groupDelta) add(millis int64, cause string) bool {
	g.count++
	if g.count == 1 || millis < g.first {
		g.first = millis
		g.sample = cause
	}
	if g.count == 1 || millis > g.last {
		g.last = millis
	}
	return g.count == 1
}

// groupDeltas counts one fetched batch by error group, so that the scan's shared totals are locked only once per batch.
type groupDeltas struct {
	total  *scanGroups
	deltas []*groupDelta
	keys   []groupKey
}

func (s *groupDeltas) add(m *matcher, key []byte) {
	t := m.cause()
	millis := m.DeadLetteredAt()
	if t.group.add(millis, t.text) {
		s.deltas = append(s.deltas, t.group)
	}
	if millis > s.total.hour {
		t.group.recent++
	}
	if key != nil {
		s.keys = append(s.keys, groupKey{t.group, key})
	}
}

func (s *groupDeltas) flush() {
	s.total.add(s.deltas, s.keys)
	s.deltas = s.deltas[:0]
	clear(s.keys) // They point into the batch.
	s.keys = s.keys[:0]
}
