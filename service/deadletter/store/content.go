package store

import (
	"cmp"
	"context"
	"database/sql"
	"slices"

	"delay-scheduler/service/deadletter"
)

// The store has no payloads. For a filter by content it lists the candidates, and is then given those that match.

// Candidates returns the ascending offsets of the incidents that a filter selects: at most the given number, unless that is 0.
func (s *Store) Candidates(ctx context.Context, f deadletter.Filter, most int64) (candidates map[deadletter.Log][]int64, err error) {
	err = s.read(ctx, "list the candidates of a search", func(t *txn) error {
		sc, err := scopeOf(ctx, t, &f)
		if err != nil {
			return err
		}
		q := sc.incidents(sqlf("select i.log, i.off from "))
		if most > 0 {
			q.add(" limit ?", most)
		}
		offsets := map[int64][]int64{}
		var log, off int64
		_, err = all(ctx, t, q, func(row *sql.Rows) (struct{}, error) {
			err := row.Scan(&log, &off)
			offsets[log] = append(offsets[log], off)
			return struct{}{}, err
		})
		if err != nil {
			return err
		}
		logs, err := logsByID(ctx, t)
		candidates = sortedByLog(offsets, logs)
		return err
	})
	return candidates, err
}

func sortedByLog(offsets map[int64][]int64, logs map[int64]deadletter.Log) map[deadletter.Log][]int64 {
	sorted := make(map[deadletter.Log][]int64, len(offsets))
	for id, some := range offsets {
		slices.Sort(some)
		sorted[logs[id]] = some
	}
	return sorted
}

// byRowID is the inverse of sortedByLog. It leaves out the partitions that have no offsets, or that the store lacks.
func byRowID(offsets map[deadletter.Log][]int64, logs map[int64]deadletter.Log) map[int64][]int64 {
	byID := map[int64][]int64{}
	for id, log := range logs {
		if some := offsets[log]; len(some) > 0 {
			byID[id] = slices.Sorted(slices.Values(some))
		}
	}
	return byID
}

// These limit the candidates that a listing reads at once. Within them it reads as many as it has read so far, and so at
// most twice what it needs. It stops at each multiple of the larger, which is the most that a request to the API may read.
const (
	minCandidates = 500
	maxCandidates = 100_000
)

// ListMatching is like List, but lists only the matches. It calls match, outside any transaction, with further candidates
// until the page is full. All offsets are in ascending order.
func (s *Store) ListMatching(ctx context.Context, f deadletter.Filter, o deadletter.Order,
	match func(candidates map[deadletter.Log][]int64) (matches, unreadable map[deadletter.Log][]int64, err error),
) (deadletter.Listing, error) {
	most := cmp.Or(max(o.Most, 0), defaultMost)
	var listing deadletter.Listing
	var found []sortKey
	after := o.After
	for read := 0; listing.Next == ""; {
		page, err := s.candidatePage(ctx, f, after, min(max(read, most+1, minCandidates), maxCandidates-read%maxCandidates))
		if err != nil {
			return deadletter.Listing{}, err
		}
		matches, unreadable, err := match(page.offsets())
		if err != nil {
			return deadletter.Listing{}, err
		}
		matching := byRowID(matches, page.logs)
		missed := byRowID(unreadable, page.logs)
		for n, key := range page.keys {
			if key.isIn(missed) {
				listing.Unreadable++
			}
			if !key.isIn(matching) {
				continue
			}
			if len(found) == most { // The next page begins with this match, so that it counts no candidate again.
				listing.Next = page.cursorBefore(n)
				break
			}
			found = append(found, key)
		}
		if !page.more {
			break
		}
		read += len(page.keys)
		after = page.cursorBefore(len(page.keys))
	}
	err := s.read(ctx, "list incidents", func(t *txn) (err error) {
		listing.Incidents, err = incidentsAt(ctx, t, found)
		return err
	})
	return listing, err
}

// candidatePage is a page of a listing, without the incidents.
type candidatePage struct {
	after string // the cursor at which it begins
	keys  []sortKey
	more  bool
	logs  map[int64]deadletter.Log
}

func (s *Store) candidatePage(ctx context.Context, f deadletter.Filter, after string, most int) (candidatePage, error) {
	p := candidatePage{after: after}
	err := s.read(ctx, "list the candidates of a search", func(t *txn) (err error) {
		if p.keys, p.more, err = pageKeys(ctx, t, &f, after, most); err != nil {
			return err
		}
		p.logs, err = logsByID(ctx, t)
		return err
	})
	return p, err
}

func (p *candidatePage) offsets() map[deadletter.Log][]int64 {
	offsets := map[int64][]int64{}
	for _, key := range p.keys {
		offsets[key.log] = append(offsets[key.log], key.off)
	}
	return sortedByLog(offsets, p.logs)
}

func (p sortKey) isIn(offsets map[int64][]int64) bool {
	_, found := slices.BinarySearch(offsets[p.log], p.off)
	return found
}

// cursorBefore returns the cursor of a page that begins with p.keys[n].
func (p *candidatePage) cursorBefore(n int) string {
	if n == 0 {
		return p.after
	}
	return p.keys[n-1].cursor()
}

// selectMatches narrows the scope to Filter.Matches.
func (s *scope) selectMatches(ctx context.Context, t *txn, matches map[deadletter.Log][]int64) error {
	logs, err := logsByID(ctx, t)
	if err != nil {
		return err
	}
	offsets := byRowID(matches, logs)
	if len(offsets) == 0 {
		s.rows = append(s.rows, func(q *query) { q.add("1 = 0") })
		return nil
	}
	c, byKey, err := t.engine.among(ctx, t, offsets)
	if err != nil {
		return err
	}
	s.rows = append(s.rows, c)
	if byKey {
		s.aside = "+"
		s.order = "+"
	}
	return nil
}
