package store

import (
	"context"
	"database/sql"
	"maps"
	"slices"
)

// hour is an hour in milliseconds, the width of a bucket in the precomputed incident counts.
const hour = 60 * 60 * 1000

// tallyKey is the primary key of the SQL table "tally", which holds precomputed counts of incidents.
type tallyKey struct {
	branch, hour, state, attempts, replays int64
}

var tallyColumns = []column{
	{"branch", numbers}, {"hour", numbers}, {"state", numbers}, {"attempts", numbers}, {"replays", numbers}, {"count", numbers},
}

// countDeltas holds the changes that a transaction makes to the precomputed incident counts (SQL table "tally").
type countDeltas map[tallyKey]int64

// write adds the changes to the precomputed incident counts, and deletes the rows that reach zero.
func (l countDeltas) write(ctx context.Context, t *txn) error {
	rows := make([][]any, 0, len(l))
	for a, n := range l {
		if n != 0 {
			rows = append(rows, []any{a.branch, a.hour, a.state, a.attempts, a.replays, n})
		}
	}
	err := t.engine.insert(ctx, t.Tx, "tally", tallyColumns, rows,
		"on conflict (branch, hour, state, attempts, replays) do update set count = tally.count + excluded.count")
	if err != nil {
		return err
	}
	_, err = do(ctx, t, sqlf("delete from tally where count = 0"))
	return err
}

// condition appends a fragment of SQL to a query, usually a condition on the table "incident", aliased as i.
type condition func(q *query)

// countByKey counts the incidents that match an SQL condition, grouped by the fields of tallyKey.
func countByKey(ctx context.Context, t *txn, where condition) (countDeltas, error) {
	q := sqlf("select i.branch, i.died / 3600000, i.state, i.attempts, i.replays, count(*) from incident i where ")
	where(q)
	q.add(" group by 1, 2, 3, 4, 5")
	l := make(countDeltas)
	_, err := all(ctx, t, q, func(row *sql.Rows) (_ struct{}, err error) {
		var a tallyKey
		var n int64
		err = row.Scan(&a.branch, &a.hour, &a.state, &a.attempts, &a.replays, &n)
		l[a] = n
		return struct{}{}, err
	})
	return l, err
}

// decision is the operator's name and note, which are stored with a change of state.
type decision struct{ by, note string }

// move sets the state of the incidents that match an SQL condition. It returns their number and the ids of their error groups.
func move(ctx context.Context, t *txn, where condition, to int, d *decision) (changed int64, causes []int64, err error) {
	before, err := countByKey(ctx, t, where)
	if err != nil || len(before) == 0 {
		return 0, nil, err
	}
	q := sqlf("update incident as i set state = ?, note = ? where ", to, d.note)
	where(q)
	if changed, err = do(ctx, t, q); err != nil {
		return 0, nil, err
	}
	l := make(countDeltas)
	for a, n := range before {
		l[a] -= n
		a.state = int64(to)
		l[a] += n
	}
	causes, err = applyCounts(ctx, t, l, d)
	return changed, causes, err
}

// applyCounts updates the precomputed counts and the error groups after incidents were changed or deleted. It
// returns the row ids of these groups. d is nil if no operator made the change.
func applyCounts(ctx context.Context, t *txn, l countDeltas, d *decision) ([]int64, error) {
	if err := l.write(ctx, t); err != nil {
		return nil, err
	}
	count := make(map[int64]int64)
	opened := make(map[int64]int64)
	for a, n := range l {
		count[a.branch] += n
		if a.state == open {
			opened[a.branch] += n
		}
	}
	for branch := range count {
		_, err := do(ctx, t, sqlf("update cause set count = count + ?, open = open + ? where id = (select cause from branch where id = ?)",
			count[branch], opened[branch], branch))
		if err != nil {
			return nil, err
		}
	}
	branches := ids(slices.Collect(maps.Keys(count)))
	causes, err := all(ctx, t, sqlf("select distinct cause from branch where id in "+branches), number)
	if err != nil {
		return nil, err
	}
	return causes, updateGroupStates(ctx, t, branches, ids(causes), d)
}

// updateGroupStates derives each error group's state from its counts. A group without open incidents is
// resolved, and a group without any incidents is deleted.
func updateGroupStates(ctx context.Context, t *txn, branches, causes string, d *decision) error {
	steps := []*query{
		sqlf("update cause set state = case when open = 0 then 2 else 0 end where (open = 0) <> (state = 2) and id in " + causes),
		sqlf("delete from branch where id in " + branches + " and not exists (select 1 from tally where tally.branch = branch.id)"),
		sqlf("delete from cause where count = 0 and id in " + causes),
	}
	if d != nil {
		steps = append(steps, sqlf("update cause set changed_by = ?, note = coalesce(nullif(?, ''), note) where id in "+causes, d.by, d.note))
	}
	for _, q := range steps {
		if _, err := do(ctx, t, q); err != nil {
			return err
		}
	}
	return nil
}
