package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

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
	// maxScanGroups limits how many error groups a scan collects, to bound its memory.
	maxScanGroups = 10_000
	// otherGroups is the id of the catch-all group for errors beyond maxScanGroups.
	otherGroups GroupID = "0000000000000000"
)

type scanGroups struct {
	hour int64 // an hour ago, in epoch ms
	seed maphash.Seed

	mu    sync.Mutex // guards known
	known map[GroupID]*scanGroup
}

func newScanGroups(now time.Time) *scanGroups {
	return &scanGroups{hour: now.Add(-time.Hour).UnixMilli(), seed: maphash.MakeSeed(), known: map[GroupID]*scanGroup{}}
}

type scanGroup struct {
	Group
	first, last int64 // epoch ms
	keys        distinctSketch
}

// add merges the counts of one fetched batch into the scan's error groups, and resets deltas for reuse.
func (c *scanGroups) add(deltas []*groupDelta) {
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
		for _, hash := range s.keys {
			g.keys.add(hash)
		}
		s.count = 0
		s.recent = 0
		s.keys = s.keys[:0]
		s.below = g.keys.below
	}
}

// newGroup creates an error group. Once there are maxScanGroups, it returns the catch-all group instead.
func (c *scanGroups) newGroup(s *groupDelta) *scanGroup {
	g := &scanGroup{first: s.first, last: s.last, Group: Group{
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
		g.Keys = g.keys.count()
		g.First = timeOf(g.first)
		g.Last = timeOf(g.last)
		all = append(all, g.Group)
	}
	slices.SortFunc(all, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Open, a.Open), b.Last.Compare(a.Last), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// sketchSize is how many hashes a distinctSketch keeps. The standard error is 1/sqrt(512), about 4 %.
const sketchSize = 512

// distinctSketch estimates the number of distinct record keys, as a k-minimum-values sketch. The count is
// exact up to sketchSize keys.
type distinctSketch struct {
	smallest []uint64 // the smallest key hashes so far; unsorted, with duplicates
	below    uint64   // only hashes below this bound are kept; 0: no bound yet
}

func (d *distinctSketch) add(hash uint64) {
	if len(d.smallest) == cap(d.smallest) && len(d.smallest) >= 2*sketchSize {
		d.compact()
	}
	if d.below == 0 || hash < d.below { // Compare only now, because d.compact may have lowered d.below.
		d.smallest = append(d.smallest, hash)
	}
}

func (d *distinctSketch) compact() {
	slices.Sort(d.smallest)
	d.smallest = slices.Compact(d.smallest)
	if len(d.smallest) > sketchSize {
		d.below = d.smallest[sketchSize]
		d.smallest = d.smallest[:sketchSize]
	}
}

func (d *distinctSketch) count() int64 {
	d.compact()
	if d.below == 0 {
		return int64(len(d.smallest))
	}
	const all = 1 << 64
	return int64(sketchSize * (all / float64(d.below)))
}

// groupDelta is what one fetched batch of records adds to an error group's counts.
type groupDelta struct {
	id                            GroupID
	topic, reason, class, pattern string

	count, recent int64 // recent counts the records of the last hour
	first, last   int64 // epoch ms
	sample        string
	keys          []uint64 // hashes of record keys, for the estimate of distinct keys
	below         uint64   // key hashes at or above this bound are not needed to estimate distinct keys; 0: no bound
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

func (g *groupDelta) addKey(hash uint64) {
	if g.below == 0 || hash < g.below {
		g.keys = append(g.keys, hash)
	}
}

// groupDeltas counts one fetched batch by error group, so that the scan's shared totals are locked only once per batch.
type groupDeltas struct {
	total  *scanGroups
	deltas []*groupDelta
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
		t.group.addKey(maphash.Bytes(s.total.seed, key))
	}
}

func (s *groupDeltas) flush() {
	s.total.add(s.deltas)
	s.deltas = s.deltas[:0]
}
