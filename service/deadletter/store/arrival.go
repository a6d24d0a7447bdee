package store

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"

	"delay-scheduler/service/deadletter"
)

// groupBatch collects the new incidents of one error group during one call of Store.Add.
type groupBatch struct {
	cause
	branches map[branchKey]int64
	keys     [][]byte
	added    int64
	isNew    bool
	reopened bool
}

// branchKey identifies a subset of an error group: the incidents that agree in their original topic, previous topic, consumer
// group and replay target. The SQL table "branch" has one row for each such subset.
type branchKey struct{ born, previous, targetGroup, target, doubt string }

// assignGroups sets the error group of each incident, creating it if needed, and returns these groups.
func assignGroups(ctx context.Context, t *txn, dead []*incoming) ([]*groupBatch, error) {
	byID := make(map[deadletter.GroupID]*groupBatch)
	var groups []*groupBatch
	var codes []string
	for _, d := range dead {
		id := d.Group
		if id == "" {
			id, _ = deadletter.GroupOf(d.Incident)
		}
		if byID[id] == nil {
			byID[id] = &groupBatch{cause: cause{Group: deadletter.Group{ID: id}}, isNew: true, branches: make(map[branchKey]int64)}
			groups = append(groups, byID[id])
			codes = append(codes, string(id))
		}
		d.group = byID[id]
	}
	if err := loadGroups(ctx, t, byID, codes); err != nil {
		return nil, err
	}
	for _, d := range dead {
		if d.group.id == 0 || d.group.withheld {
			if err := d.group.takeHeading(ctx, t, d); err != nil {
				return nil, err
			}
		}
	}
	return groups, nil
}

// loadGroups reads the error groups with the given ids from the database into byID. A group that is not stored is left as it is.
func loadGroups(ctx context.Context, t *txn, byID map[deadletter.GroupID]*groupBatch, codes []string) error {
	for some := range slices.Chunk(codes, 500) {
		q := sqlf(selectCause + ", c.sketch from cause c where c.code in (")
		for i, code := range some {
			q.add(strings.Repeat(",", min(i, 1))+"?", code)
		}
		found, err := all(ctx, t, q.add(")"), func(row *sql.Rows) (*groupBatch, error) {
			var sketch []byte
			c, err := scanCause(row, t, &sketch)
			if err != nil {
				return nil, err
			}
			c.sketch = sketch
			a := byID[c.ID]
			a.cause = c
			a.isNew = false
			return a, nil
		})
		if err != nil {
			return err
		}
		if err := loadBranches(ctx, t, found); err != nil {
			return err
		}
	}
	return nil
}

func loadBranches(ctx context.Context, t *txn, groups []*groupBatch) error {
	byID := make(map[int64]*groupBatch, len(groups))
	var list []int64
	for _, g := range groups {
		byID[g.id] = g
		list = append(list, g.id)
	}
	_, err := all(ctx, t, sqlf("select cause, id, born, previous, target_group, target, doubt from branch where target is not null and cause in "+ids(list)), func(row *sql.Rows) (w branchKey, err error) {
		var cause, id int64
		if err := row.Scan(&cause, &id, &w.born, &w.previous, &w.targetGroup, &w.target, &w.doubt); err != nil {
			return branchKey{}, err
		}
		byID[cause].branches[w] = id
		return w, nil
	})
	return err
}

// takeHeading gives an error group the reason, class, pattern and sample message of an incident. It inserts a new group.
func (a *groupBatch) takeHeading(ctx context.Context, t *txn, d *incoming) error {
	_, pattern := deadletter.GroupOf(d.Incident)
	a.Topic = clean(d.Position.Topic)
	a.Reason = clean(string(d.Reason))
	a.Class = clean(d.Class)
	a.Pattern = clean(pattern)
	a.Sample = clean(d.Cause())
	a.withheld = false
	if a.id != 0 { // It has this class and pattern already, because its id derives from them.
		_, err := do(ctx, t, sqlf("update cause set heading_log = ?, heading_off = ? where id = ?", d.log, d.Position.Offset, a.id))
		return err
	}
	a.sample = a.Sample
	a.State = deadletter.GroupOpen
	return one(ctx, t, sqlf("insert into cause (code, topic, reason, class, state, first, last, count, open, keys, pattern, sample, heading_log, heading_off)"+
		" values (?, ?, ?, ?, 0, 0, 0, 0, 0, 0, ?, ?, ?, ?) returning id",
		string(a.ID), a.Topic, a.Reason, a.Class, a.Pattern, a.Sample, d.log, d.Position.Offset), &a.id)
}

// branch returns the row id of a subset of this error group: the incidents with the origin and replay target in w. If the
// subset is new, it inserts a row into the SQL table "branch".
func (a *groupBatch) branch(ctx context.Context, t *txn, w branchKey) (int64, error) {
	if id := a.branches[w]; id != 0 {
		return id, nil
	}
	var id int64
	err := one(ctx, t, sqlf("insert into branch (cause, born, previous, target_group, target, doubt) values (?, ?, ?, ?, ?, ?) returning id",
		a.id, w.born, w.previous, w.targetGroup, w.target, w.doubt), &id)
	a.branches[w] = id
	return id, err
}

// take counts an incident in its group, and reopens the group if it was resolved.
func (a *groupBatch) take(i *deadletter.Incident, now time.Time) {
	a.added++
	a.add(i)
	a.recent = a.recent.add(i.Died, now)
	if i.Key != nil {
		a.keys = append(a.keys, i.Key)
	}
	if a.State == deadletter.GroupResolved {
		a.State = deadletter.GroupOpen
		a.reopened = true
	}
}

// close saves the group and reports how many incidents it gained, and whether it is new or reopened.
func (a *groupBatch) close(ctx context.Context, t *txn) (deadletter.News, error) {
	if err := a.addKeys(a.keys); err != nil {
		return deadletter.News{}, err
	}
	if err := a.save(ctx, t); err != nil {
		return deadletter.News{}, err
	}
	a.Rate = float64(a.recent.since(t.now))
	return deadletter.News{Group: a.Group, Added: a.added, New: a.isNew, Reopened: a.reopened}, nil
}
