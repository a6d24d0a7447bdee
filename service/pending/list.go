package pending

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
)

// These are the default and the largest number of records on a page.
const (
	DefaultLimit = 50
	MaxLimit     = 100_000
)

// Query asks for one page of pending records.
type Query struct {
	Filter
	Limit  int    // 0: DefaultLimit
	Cursor string // the previous page's Listing.Next
	// MaxRead, if positive, limits the offsets that the query may read. A longer query fails with a
	// *TooLongError.
	MaxRead int64
	// Count asks for Listing.Total. Counting all matches takes more memory than finding one page.
	Count bool
	// LastErrors asks for Record.LastError. Masking it doubles the cost of a long listing.
	LastErrors bool
}

// TooLongError means that a query would read more offsets than its MaxRead allows. Nothing was read.
type TooLongError struct{ Offsets int64 }

func (e *TooLongError) Error() string {
	return fmt.Sprintf("the query would read %d offsets: select fewer sources", e.Offsets)
}

// Listing is a page of pending records, sorted by due time and then by the position at which each was first
// written or last rescheduled.
type Listing struct {
	Records []Record `json:"records"`
	// Next is the cursor of the next page, or empty on the last page. It stays valid when records are added or removed.
	Next  string `json:"next,omitempty"`
	Basis Basis  `json:"basis"`
	Miss  *Miss  `json:"miss,omitempty"` // why a search by key, name or delay-id found nothing
	// Unreadable counts the records that a filter by content left out, because their value is masked or cannot be decoded.
	Unreadable int64 `json:"unreadable,omitempty"`
	// Total counts the matches on all pages, if Query.Count is set. AtLeast says that Total is only a lower bound, because the
	// matches did not all fit in memory.
	Total   int64 `json:"-"`
	AtLeast bool  `json:"-"`
	// Schedules has the matching schedules. List does not set it, so that no record waits for their search: see SearchSchedules.
	Schedules *Schedules `json:"schedules,omitempty"`
}

// List returns a page of the records that are due first. It includes held records, and those whose state is
// unknown.
func (s *Service) List(ctx context.Context, q Query, onRead OnRead) (*Listing, error) {
	if q.Limit < 0 || q.Limit > MaxLimit {
		return nil, invalidf("the limit is %d, must be 1 to %d", q.Limit, MaxLimit)
	}
	if _, err := parseCursor(q.Cursor); err != nil {
		return nil, err
	}
	snap, err := s.snapshot(ctx, &q.Filter)
	if err != nil {
		return nil, err
	}
	if n := snap.length(); q.MaxRead > 0 && n > q.MaxRead {
		return nil, &TooLongError{n}
	}
	s.loader.Load(ctx, snap.partitions)
	var l *Listing
	err = s.withLog(func(log Log) (err error) {
		l, err = s.list(ctx, log, snap, q, onRead)
		return err
	})
	if err == nil && len(l.Records) == 0 && q.Cursor == "" {
		l.Miss = s.explainMiss(ctx, &q.Filter)
	}
	return l, err
}

func (s *Service) list(ctx context.Context, log Log, snap *snapshot, q Query, onRead OnRead) (*Listing, error) {
	after, err := parseCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	limit := cmp.Or(q.Limit, DefaultLimit)
	first := newSoonest(limit + 1)
	finders := snap.finders(&q.Filter)
	first.after = after
	var total total
	for _, fd := range finders {
		fd.wants = func(e entry, _ string) bool {
			return e.due <= first.latest.Load() && (after == nil || after.compare(rank{e.due, fd.p.position(e.place())}) < 0)
		}
		if q.Count {
			total.widen(fd)
		}
	}
	err = runAll(ctx, log, finders, s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
		return fd.run(ctx, func(w *matchSet) error {
			first.add(w)
			total.add(w)
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	l := &Listing{Basis: snap.describe()}
	l.Unreadable, _ = snap.unreadable()
	page := first.matches
	if q.Count {
		l.Total = total.matches.Load()
		l.AtLeast = total.skipped.Load()
	}
	if len(page) > limit {
		page = page[:limit]
		l.Next = page[limit-1].rank().cursor()
	}
	l.Records, err = s.records(ctx, log, page, q.LastErrors)
	return l, err
}

// total counts the matches of a listing's scans.
type total struct {
	matches atomic.Int64
	skipped atomic.Bool // a scan has left out a record that may match, so the count is only a lower bound
}

// widen makes a scan keep all matching records, not only those of the requested page, so that they can be counted. Once half of
// the scan's capacity is used, it again keeps only those that may be on the page, and the count becomes a lower bound.
func (t *total) widen(fd *finder) {
	forPage := fd.wants
	kept := 0
	fd.wants = func(e entry, target string) bool {
		if e.is(notPending) || !fd.filter.hasRequest(e.due, target) {
			return false
		}
		kept++
		if kept <= fd.capacity/2 || forPage(e, target) {
			return true
		}
		t.skipped.Store(true)
		return false
	}
}

func (t *total) add(w *matchSet) {
	for _, e := range w.entries {
		t.matches.Add(one(!e.is(notPending)))
	}
}

// records fetches the matched records from Kafka and converts them to Records. It leaves out those
// that Kafka has deleted since the scan.
func (s *Service) records(ctx context.Context, log Log, matches []match, lastErrors bool) ([]Record, error) {
	indexes := map[*Partition]map[int64]int{}
	for i, m := range matches {
		if indexes[m.p] == nil {
			indexes[m.p] = map[int64]int{}
		}
		indexes[m.p][m.offset] = i
	}
	all := make([]Record, len(matches))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(s.parallel)
	for p, index := range indexes {
		g.Go(func() error {
			parser := p.newParser()
			return p.fetch(ctx, log, slices.Sorted(maps.Keys(index)), func(rec *delay.Record) bool {
				i := index[rec.Offset]
				all[i] = s.describe(ctx, matches[i], parser, rec)
				if lastErrors {
					s.addLastError(ctx, &all[i], rec)
				}
				return true
			})
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(r Record) bool { return r.Position.IsZero() }), nil
}

// match is a record that passed the filter, with its partition and target.
type match struct {
	entry

	p  *Partition
	to string // the target
}

func (w *matchSet) match(e entry) match { return match{e, w.p, w.targets[e.target]} }

func (m match) rank() rank { return rank{m.due, m.p.position(m.place())} }

// rank is a record's sort key in a listing: due time, then topic, partition and offset. The offset is the one from before the
// scheduler copied the record (carry), so that a page cursor stays valid after a copy. See entry.place.
type rank struct {
	due int64
	at  delay.Position
}

func (r rank) compare(o rank) int {
	if r.due != o.due {
		return cmp.Compare(r.due, o.due)
	}
	return cmp.Or(cmp.Compare(r.at.Topic, o.at.Topic), cmp.Compare(r.at.Partition, o.at.Partition), cmp.Compare(r.at.Offset, o.at.Offset))
}

func (r rank) cursor() string {
	return base64.RawURLEncoding.EncodeToString([]byte(strconv.FormatInt(r.due, 10) + "/" + r.at.String()))
}

func parseCursor(cursor string) (*rank, error) {
	if cursor == "" {
		return nil, nil
	}
	text, _ := base64.RawURLEncoding.DecodeString(cursor) // Parse errors are caught below, by comparing r.cursor() with cursor.
	due, position, _ := strings.Cut(string(text), "/")
	var r rank
	r.due, _ = strconv.ParseInt(due, 10, 64)
	r.at, _ = delay.ParsePosition(position)
	if r.at.IsZero() || r.at.Offset < 0 || r.cursor() != cursor {
		return nil, invalidf("the cursor %.80q is not valid: use the one that the previous page returned", cursor)
	}
	return &r, nil
}

// soonest collects the pending records that are due first, across all scans. It keeps at most size records.
type soonest struct {
	size   int
	after  *rank        // if not nil, only the records that sort after this cursor are kept
	latest atomic.Int64 // the latest due time that can still get into matches

	mu      sync.Mutex // guards matches
	matches []match    // sorted after each call of add
}

func newSoonest(size int) *soonest {
	s := &soonest{size: size}
	s.latest.Store(math.MaxInt64)
	return s
}

func (s *soonest) add(w *matchSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range w.entries {
		if e.is(notPending) || e.due > s.latest.Load() || s.after != nil && s.after.compare(w.match(e).rank()) >= 0 {
			continue
		}
		s.matches = append(s.matches, w.match(e))
		if len(s.matches) >= 2*s.size {
			s.trim()
		}
	}
	s.trim()
}

func (s *soonest) trim() {
	slices.SortFunc(s.matches, func(a, b match) int { return a.rank().compare(b.rank()) })
	if len(s.matches) >= s.size {
		s.matches = s.matches[:s.size]
		s.latest.Store(s.matches[s.size-1].due)
	}
}
