package deadletter

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"delay-scheduler/delay"
)

const defaultPageSize = 100

// scanPage collects one page of a listing during a scan: the newest limit incidents after a cursor.
type scanPage struct {
	after *scanCursor // nil for the first page
	limit int

	mu   sync.Mutex // guards the fields below
	kept oldestFirst
	more bool // there is a next page
	// floor is the time, in epoch ms, of the oldest dead letter on the page, once the page is full. Older records are skipped
	// without decoding. floor may be read without holding mu.
	floor atomic.Int64
}

func newScanPage(o Order) (*scanPage, error) {
	p := &scanPage{limit: o.Most}
	p.floor.Store(math.MinInt64)
	if p.limit <= 0 {
		p.limit = defaultPageSize
	}
	if o.After == "" {
		return p, nil
	}
	after, err := parseScanCursor(o.After)
	if err != nil {
		return nil, err
	}
	p.after = &after
	return p, nil
}

// wants reports whether a record that was dead-lettered at this time could be on the page.
func (p *scanPage) wants(millis int64) bool {
	return millis >= p.floor.Load() && (p.after == nil || millis <= p.after.millis)
}

func (p *scanPage) add(i *Incident) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.after != nil && compareCursors(cursorOf(i), *p.after) <= 0:
		return
	case len(p.kept) < p.limit:
		heap.Push(&p.kept, *i)
		return
	}
	p.more = true
	if compareCursors(cursorOf(i), cursorOf(&p.kept[0])) < 0 {
		p.kept[0] = *i
		heap.Fix(&p.kept, 0)
	}
	p.floor.Store(cursorOf(&p.kept[0]).millis)
}

func (p *scanPage) listing() Listing {
	slices.SortFunc(p.kept, func(a, b Incident) int { return compareCursors(cursorOf(&a), cursorOf(&b)) })
	for n := range p.kept {
		p.kept[n].Group, _ = GroupOf(&p.kept[n])
	}
	l := Listing{Incidents: p.kept}
	if p.more {
		last := cursorOf(&p.kept[len(p.kept)-1])
		l.Next = last.String()
	}
	return l
}

type scanCursor struct {
	millis int64 // when the record was dead-lettered, in epoch ms
	at     delay.Position
}

func cursorOf(i *Incident) scanCursor { return scanCursor{i.Died.UnixMilli(), i.Position} }

// compareCursors sorts the newest first.
func compareCursors(a, b scanCursor) int {
	return cmp.Or(cmp.Compare(b.millis, a.millis), cmp.Compare(a.at.Topic, b.at.Topic),
		cmp.Compare(a.at.Partition, b.at.Partition), cmp.Compare(b.at.Offset, a.at.Offset))
}

// String encodes the cursor as time@topic/partition/offset.
func (m scanCursor) String() string { return strconv.FormatInt(m.millis, 10) + "@" + m.at.String() }

func parseScanCursor(s string) (scanCursor, error) {
	millis, at, _ := strings.Cut(s, "@")
	ms, err := strconv.ParseInt(millis, 10, 64)
	p, posErr := delay.ParsePosition(at)
	if err != nil || posErr != nil || p.Offset < 0 {
		return scanCursor{}, fmt.Errorf("%w: cursor %q did not come from a listing with --scan", ErrRequest, s)
	}
	return scanCursor{ms, p}, nil
}

type oldestFirst []Incident

func (h oldestFirst) Len() int           { return len(h) }
func (h oldestFirst) Less(i, j int) bool { return compareCursors(cursorOf(&h[i]), cursorOf(&h[j])) > 0 }
func (h oldestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *oldestFirst) Push(x any)        { *h = append(*h, x.(Incident)) }
func (h *oldestFirst) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}

// List implements Querier. Every page needs a full scan, because the newest dead letters may be at any offset.
func (s *Scanner) List(ctx context.Context, f Filter, o Order) (Listing, error) {
	p, err := newScanPage(o)
	if err != nil {
		return Listing{}, err
	}
	err = s.scan(ctx, f, func(m *matcher) visitor {
		return func(records []delay.Record) error {
			// Go from newest to oldest, so that the page fills early and most records need no full decoding.
			for n := range slices.Backward(records) {
				if m.prefilter(&records[n]) && p.wants(m.DeadLetteredAt()) {
					if i := m.read(); i != nil {
						p.add(i)
					}
				}
			}
			return nil
		}
	})
	if err != nil {
		return Listing{}, err
	}
	l := p.listing()
	for n := range l.Incidents {
		decodeKey(ctx, s.viewer(), &l.Incidents[n])
	}
	return l, nil
}
