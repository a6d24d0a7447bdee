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

// Groups implements Register. All of them are open.
func (s *Scanner) Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error) {
	if len(states) > 0 && !slices.Contains(states, GroupOpen) {
		return nil, fmt.Errorf("filter error groups by state %s: %w", states[0], ErrNoStore)
	}
	f.States = nil
	c := newScanGroups(s.opts.Now())
	err := s.sift(ctx, f, func(by *sifter) visitor {
		met := shares{of: c}
		return func(records []delay.Record) error {
			for n := range records {
				if by.may(&records[n]) && (!by.whole || by.read() != nil) {
					met.add(by, records[n].Key)
				}
			}
			met.handOver()
			return nil
		}
	})
	if err != nil {
		return nil, err
	}
	return c.groups(), nil
}

const (
	// groupsMost is how many groups are told apart. There are more only where messages differ
	// in what no fingerprint takes out.
	groupsMost = 10_000
	// otherGroups is the id of the group that all others are in.
	otherGroups GroupID = "0000000000000000"
)

// scanGroups sorts incidents into groups.
type scanGroups struct {
	hour int64 // epoch ms: what died after it counts for the rate
	seed maphash.Seed

	mu    sync.Mutex // guards what follows
	known map[GroupID]*scanGroup
}

func newScanGroups(now time.Time) *scanGroups {
	return &scanGroups{hour: now.Add(-time.Hour).UnixMilli(), seed: maphash.MakeSeed(), known: map[GroupID]*scanGroup{}}
}

type scanGroup struct {
	Group
	first, last int64 // epoch ms
	keys        distinct
}

// add takes in what shares have, and leaves them empty.
func (c *scanGroups) add(some []*groupShare) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range some {
		g := c.known[s.id]
		if g == nil {
			g = c.begin(s)
		}
		g.Count += s.count
		g.Rate += float64(s.recent)
		if s.first < g.first {
			g.first, g.Sample = s.first, s.sample
		}
		g.last = max(g.last, s.last)
		for _, hash := range s.keys {
			g.keys.add(hash)
		}
		s.count, s.recent, s.keys, s.below = 0, 0, s.keys[:0], g.keys.below
	}
}

// begin makes a new group, or gives the one for those that there is no room for.
func (c *scanGroups) begin(s *groupShare) *scanGroup {
	g := &scanGroup{first: s.first, last: s.last, Group: Group{
		ID: s.id, Topic: s.topic, Reason: s.reason, Class: s.class, Pattern: s.pattern, Sample: s.sample, State: GroupOpen,
	}}
	if len(c.known) >= groupsMost {
		if others := c.known[otherGroups]; others != nil {
			return others
		}
		g.Group = Group{
			ID: otherGroups, State: GroupOpen, Sample: s.sample,
			Pattern: fmt.Sprintf("all other errors: there are more than %d groups; select fewer topics or a shorter time range", groupsMost),
		}
	}
	c.known[g.ID] = g
	return g
}

func (c *scanGroups) groups() []Group {
	all := make([]Group, 0, len(c.known))
	for _, g := range c.known {
		g.Open, g.Keys = g.Count, g.keys.count()
		g.First, g.Last = timeOf(g.first), timeOf(g.last)
		all = append(all, g.Group)
	}
	slices.SortFunc(all, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Open, a.Open), b.Last.Compare(a.Last), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// distinctMost is how many hashes are kept: the estimate is off by one in the square root
// of it, 4 %.
const distinctMost = 512

// distinct says how many different hashes it was given: exactly as long as it has all of
// them, and then from how densely the least ones lie.
type distinct struct {
	least []uint64 // in any order, some of them twice
	below uint64   // none from here on is kept; 0: all are
}

func (d *distinct) add(hash uint64) {
	if len(d.least) == cap(d.least) && len(d.least) >= 2*distinctMost {
		d.tidy()
	}
	if d.below == 0 || hash < d.below { // as it is now: one above it would raise it again
		d.least = append(d.least, hash)
	}
}

func (d *distinct) tidy() {
	slices.Sort(d.least)
	d.least = slices.Compact(d.least)
	if len(d.least) > distinctMost {
		d.below = d.least[distinctMost]
		d.least = d.least[:distinctMost]
	}
}

func (d *distinct) count() int64 {
	d.tidy()
	if d.below == 0 {
		return int64(len(d.least))
	}
	const all = 1 << 64
	return int64(distinctMost * (all / float64(d.below)))
}
