package store

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/service/deadletter"
)

// sources returns SELECT statements whose count columns add up to the number of matching incidents. Where the
// filter allows, whole hours come from the precomputed counts (table "tally"). The rest is counted row by row.
func (s *scope) sources() []condition {
	// The unary + disables SQLite's index on i.branch, which it would otherwise scan in full just to avoid a sort.
	const one = "select +i.branch as branch, i.died / 3600000 as hour, i.state, i.attempts, i.replays, 1 as count from "
	// The code below shrinks this time range to whole hours.
	first := s.since
	last := s.until
	if first != math.MinInt64 {
		first = (first + hour - 1) / hour * hour
	}
	if last != math.MaxInt64 {
		last = last / hour * hour
	}
	if len(s.rows) > 0 || first >= last {
		return []condition{func(q *query) { s.incidents(q.add(one)) }}
	}
	sources := []condition{func(q *query) { s.tallied(q, first, last) }}
	if first != s.since {
		sources = append(sources, func(q *query) { s.between(q.add(one+"incident i where "), s.since, first) })
	}
	if last != s.until {
		sources = append(sources, func(q *query) { s.between(q.add(one+"incident i where "), last, s.until) })
	}
	return sources
}

// tallied appends to q a SELECT of the precomputed incident counts that match the filter, for the whole hours in [first, last).
func (s *scope) tallied(q *query, first, last int64) {
	q.add("select branch, hour, state, attempts, replays, count from tally where 1 = 1")
	if s.branches != nil {
		q.add(" and " + s.among(s.aside+"branch"))
	}
	if s.states != nil {
		q.add(" and state in " + ids(s.states))
	}
	if first != math.MinInt64 {
		q.add(" and hour >= ?", first/hour)
	}
	if last != math.MaxInt64 {
		q.add(" and hour < ?", last/hour)
	}
}

// counted appends to q a subquery, aliased as n, whose count column adds up to the number of matching incidents.
func (s *scope) counted(q *query) {
	for i, source := range s.sources() {
		q.add([]string{"(", " union all "}[min(i, 1)])
		source(q)
	}
	q.add(") n")
}

// Count implements deadletter.Querier.
func (s *Store) Count(ctx context.Context, f deadletter.Filter) (n int64, err error) {
	err = s.read(ctx, "count incidents", func(t *txn) error {
		sc, err := scopeOf(ctx, t, &f)
		if err != nil {
			return err
		}
		q := sqlf("select cast(coalesce(sum(count), 0) as bigint) from ")
		sc.counted(q)
		return one(ctx, t, q, &n)
	})
	return n, err
}

// Stats implements deadletter.Querier.
func (s *Store) Stats(ctx context.Context, f deadletter.Filter) (stats deadletter.Stats, err error) {
	err = s.read(ctx, "count incidents", func(t *txn) error {
		sc, err := scopeOf(ctx, t, &f)
		if err != nil {
			return err
		}
		stats, err = statsOf(ctx, t, &sc)
		return err
	})
	if err != nil {
		return deadletter.Stats{}, err
	}
	stats.Judge()
	return stats, nil
}

// statsOf computes the statistics of the matching incidents. It uses two GROUP BY clauses, because one combined
// clause could not use the indexes.
func statsOf(ctx context.Context, t *txn, s *scope) (stats deadletter.Stats, err error) {
	kind := "not materialized"
	if len(s.rows) > 0 {
		kind = "materialized" // The subquery searches the incident rows, which is slow, so run it only once.
	}
	q := sqlf("with ")
	sums := new(strings.Builder)
	for i, source := range s.sources() {
		if i > 0 {
			q.add(", ")
			sums.WriteString(" union all ")
		}
		source(q.add(fmt.Sprintf("n%d as %s (", i, kind)))
		q.add(")")
		fmt.Fprintf(sums, `select 0, branch, cast(sum(case when state = 0 then count else 0 end) as bigint), cast(sum(count) as bigint) from n%d group by branch
			union all select 1, attempts, hour, cast(sum(count) as bigint) from n%[1]d group by hour, attempts`, i)
	}
	q.add(" " + sums.String())
	branches := make(map[int64]int64)
	attempts := tallies{}
	hours := tallies{}
	_, err = all(ctx, t, q, func(row *sql.Rows) (_ struct{}, err error) {
		var kind, a, b, n int64
		err = row.Scan(&kind, &a, &b, &n)
		if kind == 1 {
			attempts[strconv.FormatInt(a, 10)] += n
			hours[time.UnixMilli(b*hour).UTC().Format(time.RFC3339)] += n
			return struct{}{}, err
		}
		branches[a] += n
		stats.Total += n
		stats.Open += b
		return struct{}{}, err
	})
	if err != nil {
		return stats, err
	}
	stats.Attempts = attempts.list()
	stats.Hours = hours.list()
	slices.SortFunc(stats.Hours, func(a, b deadletter.Tally) int { return cmp.Compare(a.Name, b.Name) })
	return stats, countGroups(ctx, t, &stats, branches)
}

// countGroups fills in the counts by topic, reason and class, and the fraction of temporary errors. branches has the number of
// matching incidents for each subset of an error group, keyed by row id in the SQL table "branch".
func countGroups(ctx context.Context, t *txn, stats *deadletter.Stats, branches map[int64]int64) error {
	topics := tallies{}
	reasons := tallies{}
	classes := tallies{}
	var temporary int64
	q := sqlf("select b.id, c.topic, c.reason, c.class, c.pattern, " + headingMask + " from branch b join cause c on c.id = b.cause where b.id in " +
		ids(slices.Collect(maps.Keys(branches))))
	_, err := all(ctx, t, q, func(row *sql.Rows) (_ struct{}, err error) {
		var id, mask int64
		var topic, reason, class, pattern string
		err = row.Scan(&id, &topic, &reason, &class, &pattern, &mask)
		n := branches[id]
		topics[topic] += n
		reasons[reason] += n
		classes[t.shownClass(class, mask)] += n
		if deadletter.Temporary(class, pattern) {
			temporary += n
		}
		return struct{}{}, err
	})
	stats.Topics = topics.list()
	stats.Reasons = reasons.list()
	stats.Classes = classes.list()
	stats.Temporary = float64(temporary) / float64(max(stats.Total, 1))
	return err
}

type tallies map[string]int64

// list returns the counts in descending order, with ties sorted by name.
func (c tallies) list() []deadletter.Tally {
	list := make([]deadletter.Tally, 0, len(c))
	for name, n := range c {
		list = append(list, deadletter.Tally{Name: name, Count: n})
	}
	slices.SortFunc(list, func(a, b deadletter.Tally) int {
		if a.Count != b.Count {
			return cmp.Compare(b.Count, a.Count)
		}
		return cmp.Compare(a.Name, b.Name)
	})
	return list
}

// Bundles implements deadletter.Store.
func (s *Store) Bundles(ctx context.Context, r deadletter.Request, limit int32) (bundles []deadletter.Bundle, err error) {
	err = s.read(ctx, "sum up incidents", func(t *txn) error {
		sc, err := replayScope(ctx, t, &r)
		if err != nil {
			return err
		}
		q := sqlf("select c.topic, c.class, b.born, b.target_group, coalesce(b.target, ''), b.doubt, b.target is null, n.state, n.limited, n.count, "+
			headingMask+" from ("+
			"select branch, state, case when replays >= ? then 1 else 0 end as limited, cast(sum(count) as bigint) as count from ", limit)
		sc.counted(q)
		q.add(" group by 1, 2, 3) n join branch b on b.id = n.branch join cause c on c.id = b.cause order by n.branch, n.state, n.limited")
		bundles, err = all(ctx, t, q, func(row *sql.Rows) (b deadletter.Bundle, err error) {
			var state, limited int
			var mask int64
			err = row.Scan(&b.Topic, &b.Class, &b.Born, &b.TargetGroup, &b.Route.Target, &b.Route.Doubt, &b.RouteUnknown, &state, &limited, &b.Count, &mask)
			b.Class = t.shownClass(b.Class, mask)
			b.State = states[state]
			b.Limited = limited != 0
			return b, err
		})
		return err
	})
	return bundles, err
}
