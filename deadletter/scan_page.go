package deadletter

import (
	"cmp"
	"container/heap"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"delay-scheduler/delay"
)

// scanMost is how many incidents a page has if nobody says.
const scanMost = 100

// scanPage keeps the newest incidents after a cursor, and none more than it shows.
type scanPage struct {
	after *scanMark // nil: from the newest
	most  int

	mu   sync.Mutex // guards what follows
	kept oldestFirst
	more bool // there were some for which there was no room
	// floor is when the oldest that is kept died, once more is set. It may be read without mu.
	floor atomic.Int64
}

func newScanPage(o Order) (*scanPage, error) {
	p := &scanPage{most: o.Most}
	p.floor.Store(math.MinInt64)
	if p.most <= 0 {
		p.most = scanMost
	}
	if o.After == "" {
		return p, nil
	}
	after, err := parseScanMark(o.After)
	if err != nil {
		return nil, err
	}
	p.after = &after
	return p, nil
}

// wants says whether one that died at a time may be on the page, or tells something.
func (p *scanPage) wants(died int64) bool {
	return died >= p.floor.Load() && (p.after == nil || died <= p.after.died)
}

func (p *scanPage) add(i *Incident) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.after != nil && compareMarks(markOf(i), *p.after) <= 0:
		return
	case len(p.kept) < p.most:
		heap.Push(&p.kept, *i)
		return
	}
	p.more = true
	if compareMarks(markOf(i), markOf(&p.kept[0])) < 0 {
		p.kept[0] = *i
		heap.Fix(&p.kept, 0)
	}
	p.floor.Store(markOf(&p.kept[0]).died)
}

func (p *scanPage) listing() Listing {
	slices.SortFunc(p.kept, func(a, b Incident) int { return compareMarks(markOf(&a), markOf(&b)) })
	for n := range p.kept {
		p.kept[n].Group, _ = GroupOf(&p.kept[n])
	}
	l := Listing{Incidents: p.kept}
	if p.more {
		last := markOf(&p.kept[len(p.kept)-1])
		l.Next = last.String()
	}
	return l
}

// scanMark is the place of an incident in a listing.
type scanMark struct {
	died int64 // epoch ms
	at   delay.Position
}

func markOf(i *Incident) scanMark { return scanMark{i.Died.UnixMilli(), i.Position} }

// compareMarks puts the newest first.
func compareMarks(a, b scanMark) int {
	return cmp.Or(cmp.Compare(b.died, a.died), cmp.Compare(a.at.Topic, b.at.Topic),
		cmp.Compare(a.at.Partition, b.at.Partition), cmp.Compare(b.at.Offset, a.at.Offset))
}

// String is how a cursor is written: time@topic/partition/offset.
func (m scanMark) String() string { return strconv.FormatInt(m.died, 10) + "@" + m.at.String() }

func parseScanMark(s string) (scanMark, error) {
	died, at, _ := strings.Cut(s, "@")
	ms, err := strconv.ParseInt(died, 10, 64)
	if err != nil {
		return scanMark{}, fmt.Errorf("%w: cursor %q did not come from a listing with --scan", ErrRequest, s)
	}
	p, err := delay.ParsePosition(at)
	if err != nil || p.Offset < 0 {
		return scanMark{}, fmt.Errorf("%w: cursor %q did not come from a listing with --scan", ErrRequest, s)
	}
	return scanMark{ms, p}, nil
}

// oldestFirst is a heap with the incident on top that goes first.
type oldestFirst []Incident

func (h oldestFirst) Len() int           { return len(h) }
func (h oldestFirst) Less(i, j int) bool { return compareMarks(markOf(&h[i]), markOf(&h[j])) > 0 }
func (h oldestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *oldestFirst) Push(x any)        { *h = append(*h, x.(Incident)) }
func (h *oldestFirst) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}
