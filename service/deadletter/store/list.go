package store

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

const defaultMost = 100

// sortKey is an incident's position in a listing, which is sorted newest first.
type sortKey struct{ died, log, off int64 }

// before compares two keys for slices.SortFunc, newest first.
func (p sortKey) before(other sortKey) int {
	return cmp.Or(cmp.Compare(other.died, p.died), cmp.Compare(other.log, p.log), cmp.Compare(other.off, p.off))
}

func (p sortKey) cursor() string { return fmt.Sprintf("%d-%d-%d", p.died, p.log, p.off) }

func parseCursor(s string) (p sortKey, err error) {
	parts := strings.Split(s, "-")
	if len(parts) != 3 {
		return sortKey{}, errCursor
	}
	for i, to := range []*int64{&p.died, &p.log, &p.off} {
		if *to, err = strconv.ParseInt(parts[i], 10, 64); err != nil {
			return sortKey{}, errCursor
		}
	}
	return p, nil
}

var errCursor = fmt.Errorf("%w: the cursor did not come from a listing", deadletter.ErrRequest)

// List implements deadletter.Querier.
func (s *Store) List(ctx context.Context, f deadletter.Filter, o deadletter.Order) (listing deadletter.Listing, err error) {
	if o.Most <= 0 {
		o.Most = defaultMost
	}
	err = s.read(ctx, "list incidents", func(t *txn) error {
		keys, more, err := pageKeys(ctx, t, &f, o.After, o.Most)
		if err != nil {
			return err
		}
		if more {
			listing.Next = keys[o.Most-1].cursor()
		}
		listing.Incidents, err = incidentsAt(ctx, t, keys)
		return err
	})
	return listing, err
}

// pageKeys returns the sort keys of the page that follows a cursor, and whether there are more.
func pageKeys(ctx context.Context, t *txn, f *deadletter.Filter, cursor string, most int) (keys []sortKey, more bool, err error) {
	sc, err := scopeOf(ctx, t, f)
	if err != nil {
		return nil, false, err
	}
	var after *sortKey
	if cursor != "" {
		key, err := parseCursor(cursor)
		if err != nil {
			return nil, false, err
		}
		after = &key
	}
	// Read one extra row to learn whether there is a next page.
	keys, err = sc.newest(ctx, t, after, most+1)
	return keys[:min(len(keys), most)], len(keys) > most, err
}

// newest returns the sort keys of one page of matching incidents, newest first. The parameter most is the page
// size. The parameter after is the previous page's last key, or nil for the first page.
func (s *scope) newest(ctx context.Context, t *txn, after *sortKey, most int) ([]sortKey, error) {
	if len(s.rows) == 0 && (s.branches != nil || s.states != nil) {
		return s.newestOfStreams(ctx, t, after, most)
	}
	some := func(s scope) ([]sortKey, error) {
		q := s.incidents(sqlf("select i.died, i.log, i.off from "))
		if after != nil {
			q.add(" and ("+s.order+"i.died, i.log, i.off) < (?, ?, ?)", after.died, after.log, after.off)
		}
		q.add(" order by "+s.order+"i.died desc, i.log desc, i.off desc limit ?", most)
		return all(ctx, t, q, scanSortKey)
	}
	if s.blocks == nil {
		return some(*s)
	}
	return merge(s.blocks, blocksAtOnce, func(b block) int64 { return b.last }, s.since, most, func(blocks []block, since int64) ([]sortKey, error) {
		part := *s
		part.blocks = blocks
		part.since = since
		return some(part)
	})
}

func scanSortKey(row *sql.Rows) (p sortKey, err error) {
	err = row.Scan(&p.died, &p.log, &p.off)
	return p, err
}

// stream is one range of an SQL index: the incidents with the same error group, origin, replay target and state.
// Each range is already in time order, so a listing can merge the ranges without sorting.
type stream struct {
	branch int64
	state  int
	last   int64 // an upper bound on the incidents' dead-letter times, in epoch ms
}

const (
	// streamsAtOnce is how many index range scans are combined in one SQL statement when listing incidents.
	streamsAtOnce = 32
	// blocksAtOnce is how many blocks of offsets one SQL statement of a text search reads. It is small, because
	// each block is read whole.
	blocksAtOnce = 8
)

// newestOfStreams returns the sort keys of the newest matching incidents. An SQL index has each error group's
// incidents in time order, so it merges those sorted ranges instead of sorting all matches.
func (s *scope) newestOfStreams(ctx context.Context, t *txn, after *sortKey, most int) ([]sortKey, error) {
	streams, err := s.streams(ctx, t)
	if err != nil {
		return nil, err
	}
	end := sortKey{died: s.until}
	if after != nil {
		end = *after
	}
	return merge(streams, streamsAtOnce, func(s stream) int64 { return s.last }, s.since, most, func(some []stream, since int64) ([]sortKey, error) {
		q := new(query)
		for i, one := range some {
			q.add(strings.Repeat(" union all ", min(i, 1)) + "select * from (")
			one.newest(q, since, end, most)
			q.add(") s" + strconv.Itoa(i))
		}
		return all(ctx, t, q, scanSortKey)
	})
}

// merge returns the sort keys of the newest incidents in several sources, such as index ranges: at most "most" keys, and none
// older than since. It reads atOnce sources at a time, and stops once the rest are too old. For that, the sources must be
// sorted by the time of their newest incident (the callback "last"), newest first.
func merge[T any](sources []T, atOnce int, last func(T) int64, since int64, most int, read func(some []T, since int64) ([]sortKey, error)) ([]sortKey, error) {
	var newest []sortKey
	for some := range slices.Chunk(sources, atOnce) {
		if last(some[0]) < since {
			break
		}
		found, err := read(some, since)
		if err != nil {
			return nil, err
		}
		newest = append(newest, found...)
		slices.SortFunc(newest, sortKey.before)
		if len(newest) >= most {
			newest = newest[:most]
			since = max(since, newest[most-1].died)
		}
	}
	return newest, nil
}

// streams returns the SQL index ranges that may have matching incidents, the most recently active first.
func (s *scope) streams(ctx context.Context, t *txn) (streams []stream, err error) {
	if s.states != nil && !slices.Contains(s.states, open) {
		return s.rareStreams(ctx, t)
	}
	branches := s.branches
	if branches == nil {
		if branches, err = all(ctx, t, sqlf(selectBranch), scanBranch); err != nil {
			return nil, err
		}
	}
	for _, b := range branches {
		for _, state := range allStates {
			wanted := s.states == nil || slices.Contains(s.states, state)
			if wanted && (state == open && b.open > 0 || state != open && b.open < b.count) {
				streams = append(streams, stream{b.id, state, b.last})
			}
		}
	}
	slices.SortStableFunc(streams, func(a, b stream) int { return cmp.Compare(b.last, a.last) })
	return streams, nil
}

// rareStreams returns the SQL index ranges to read for a filter that excludes open incidents. It sorts them newest first, by the
// last hour in which the precomputed counts show an incident. An error group's last-seen time would not do, because it usually
// comes from an open incident.
func (s *scope) rareStreams(ctx context.Context, t *txn) ([]stream, error) {
	q := sqlf("select branch, state, cast(max(hour) + 1 as bigint) * 3600000 as last from (")
	s.tallied(q, math.MinInt64, math.MaxInt64)
	return all(ctx, t, q.add(") n group by branch, state order by last desc"), func(row *sql.Rows) (one stream, err error) {
		err = row.Scan(&one.branch, &one.state, &one.last)
		return one, err
	})
}

// newest appends to q a SELECT of this index range's newest incidents that are older than the sort key "end". Comparing
// tuples forces the database to use the composite index. With the index on time alone, it might read millions of rows.
func (s stream) newest(q *query, since int64, end sortKey, most int) {
	q.add("select i.died, i.log, i.off from incident i where (i.branch, i.state, i.died) >= (?, ?, ?)"+
		" and (i.branch, i.state, i.died, i.log, i.off) < (?, ?, ?, ?, ?)"+
		" order by i.branch desc, i.state desc, i.died desc, i.log desc, i.off desc limit ?",
		s.branch, s.state, since, s.branch, s.state, end.died, end.log, end.off, most)
}

// incidentsAt reads the incidents with the given sort keys, newest first.
func incidentsAt(ctx context.Context, t *txn, keys []sortKey) ([]deadletter.Incident, error) {
	incidents := make([]deadletter.Incident, 0, len(keys))
	for some := range slices.Chunk(keys, 500) {
		q := sqlf("with wanted (log, off) as (values ")
		for i, p := range some {
			q.add(strings.Repeat(",", min(i, 1)) + fmt.Sprintf("(%d, %d)", p.log, p.off))
		}
		// SQLite does not reorder a cross join, so it looks up only the wanted rows.
		q.add(") " + selectIncident + " from wanted w cross join incident i join log l on l.id = i.log" +
			" join branch b on b.id = i.branch join cause c on c.id = b.cause where i.log = w.log and i.off = w.off")
		read, err := all(ctx, t, q, t.scanIncident)
		if err != nil {
			return nil, err
		}
		slices.SortFunc(read, func(a, b listed) int { return a.sortKey().before(b.sortKey()) })
		for _, f := range read {
			incidents = append(incidents, f.Incident)
		}
	}
	return incidents, nil
}

func (f listed) sortKey() sortKey { return sortKey{f.died, f.log, f.Position.Offset} }

// Get implements deadletter.Querier. If a topic was recreated, it returns the incident of the newest topic.
func (s *Store) Get(ctx context.Context, p delay.Position) (i deadletter.Incident, err error) {
	err = s.read(ctx, "look up "+p.String(), func(t *txn) error {
		at, err := sortKeyOf(ctx, t, p)
		if err != nil {
			return err
		}
		found, err := incidentsAt(ctx, t, []sortKey{at})
		if err == nil && len(found) == 1 {
			i = found[0]
		}
		return err
	})
	return i, err
}

// sortKeyOf finds the incident at a position. If the topic was recreated, it uses the newest topic that has one there.
func sortKeyOf(ctx context.Context, t *txn, p delay.Position) (sortKey, error) {
	logs, err := logsAt(ctx, t, p)
	if err != nil {
		return sortKey{}, err
	}
	if t.hide(p.Topic) {
		logs = nil
	}
	for _, log := range logs {
		at, err := all(ctx, t, sqlf("select died, log, off from incident where log = ? and off = ?", log, p.Offset), scanSortKey)
		if err != nil {
			return sortKey{}, err
		}
		if len(at) > 0 {
			return at[0], nil
		}
	}
	return sortKey{}, fmt.Errorf("%w dead letter", deadletter.ErrUnknown)
}

// Groups implements deadletter.Querier.
func (s *Store) Groups(ctx context.Context, f deadletter.Filter, states []deadletter.GroupState) (groups []deadletter.Group, err error) {
	if err := checkGroupStates(states); err != nil {
		return nil, err
	}
	err = s.read(ctx, "list groups", func(t *txn) error {
		causes, err := selectedCauses(ctx, t, f)
		if err != nil {
			return err
		}
		for _, c := range causes {
			if len(states) == 0 || slices.Contains(states, c.State) {
				groups = append(groups, c.Group)
			}
		}
		return nil
	})
	return groups, err
}

// selectedCauses returns the error groups that have a matching incident in any state. Those with the most open
// incidents come first.
func selectedCauses(ctx context.Context, t *txn, f deadletter.Filter) ([]cause, error) {
	selected, err := causeCondition(ctx, t, f)
	if err != nil {
		return nil, err
	}
	q := sqlf(selectCause + " from cause c where " + selected + " order by " + mostOpenFirst)
	return all(ctx, t, q, func(row *sql.Rows) (cause, error) { return scanCause(row, t) })
}

const mostOpenFirst = "c.open desc, c.count desc, c.last desc, c.code"

// causeCondition returns the SQL condition that error group c has a matching incident in any state.
func causeCondition(ctx context.Context, t *txn, f deadletter.Filter) (string, error) {
	f.States = nil
	s, err := scopeOf(ctx, t, &f)
	if err != nil {
		return "", err
	}
	branches := branchIDs(s.branches)
	switch {
	case len(s.rows) > 0 || !f.Since.IsZero() || !f.Until.IsZero():
		in := sqlf("select distinct branch from ")
		s.counted(in)
		if branches, err = all(ctx, t, in, number); err != nil {
			return "", err
		}
	case s.branches == nil:
		return "1 = 1", nil
	}
	return "c.id in (select cause from branch where id in " + ids(branches) + ")", nil
}

func checkGroupStates(states []deadletter.GroupState) error {
	for _, state := range states {
		if groupCode(state) < 0 {
			return fmt.Errorf("%w: group state %q: want %s, %s or %s", deadletter.ErrRequest, state,
				deadletter.GroupOpen, deadletter.GroupAcknowledged, deadletter.GroupResolved)
		}
	}
	return nil
}
