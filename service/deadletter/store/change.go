package store

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/service/deadletter"
)

// Change implements deadletter.Querier. An error group counts as changed if its own state or the state of one
// of its incidents changed.
func (s *Store) Change(ctx context.Context, c deadletter.Change) (changed deadletter.Changed, err error) {
	err = s.write(ctx, string(c.Action)+" incidents", func(t *txn) error {
		d := &decision{clean(c.By), clean(c.Note)}
		var causes []int64
		switch c.Action {
		case deadletter.Ack:
			causes, err = moveGroups(ctx, t, c.Filter, deadletter.GroupOpen, deadletter.GroupAcknowledged, d)
			changed.Groups = int64(len(causes))
		case deadletter.Resolve:
			changed, causes, err = moveSelected(ctx, t, c.Filter, []deadletter.State{deadletter.Open}, deadletter.Resolved, d)
		case deadletter.Discard:
			changed, causes, err = moveSelected(ctx, t, c.Filter, []deadletter.State{deadletter.Open}, deadletter.Discarded, d)
		case deadletter.Reopen:
			changed, causes, err = reopen(ctx, t, c.Filter, d)
		default:
			err = fmt.Errorf("%w: action %q: want %s, %s, %s or %s", deadletter.ErrRequest, c.Action,
				deadletter.Ack, deadletter.Resolve, deadletter.Discard, deadletter.Reopen)
		}
		if err != nil {
			return err
		}
		return d.record(ctx, t, c.Action, changed.Incidents, causes)
	})
	if err != nil {
		return deadletter.Changed{}, err
	}
	return changed, nil
}

// moveSelected changes the state of the incidents that match the filter and are in one of the given states. It
// returns how many changed, and the row ids of their error groups.
func moveSelected(ctx context.Context, t *txn, f deadletter.Filter, from []deadletter.State, to deadletter.State, d *decision) (deadletter.Changed, []int64, error) {
	if len(f.States) > 0 {
		from = slices.DeleteFunc(slices.Clone(from), func(s deadletter.State) bool { return !slices.Contains(f.States, s) })
	}
	s, err := scopeOf(ctx, t, &f)
	if err != nil || len(from) == 0 {
		return deadletter.Changed{}, nil, err
	}
	s.states = nil
	for _, state := range from {
		s.states = append(s.states, code(state))
	}
	// Refuse to change incidents that a running replay may send. No replay can start after this check, because this
	// transaction holds the write lock.
	err = refusePending(ctx, t, s.where)
	if err == nil && to != deadletter.Open {
		err = withdraw(ctx, t, s.where)
	}
	if err != nil {
		return deadletter.Changed{}, nil, err
	}
	incidents, causes, err := move(ctx, t, s.where, code(to), d)
	return deadletter.Changed{Incidents: incidents, Groups: int64(len(causes))}, causes, err
}

// moveGroups changes the state of the error groups that match the filter and are in the state "from". It returns their row ids.
func moveGroups(ctx context.Context, t *txn, f deadletter.Filter, from, to deadletter.GroupState, d *decision) ([]int64, error) {
	causes, err := selectedCauses(ctx, t, f)
	if err != nil {
		return nil, err
	}
	var list []int64
	for _, c := range causes {
		if c.State == from {
			list = append(list, c.id)
		}
	}
	_, err = do(ctx, t, sqlf("update cause set state = ?, changed_by = ?, note = coalesce(nullif(?, ''), note) where id in "+ids(list), groupCode(to), d.by, d.note))
	return list, err
}

// reopen opens closed incidents and their error groups. Other groups stay acknowledged, unless the filter asks for them: it names
// them, or it selects only open incidents and so can mean nothing else.
func reopen(ctx context.Context, t *txn, f deadletter.Filter, d *decision) (changed deadletter.Changed, causes []int64, err error) {
	var acknowledged []int64
	namesGroups := len(f.Groups) > 0 && len(f.States) == 0
	if namesGroups || slices.Equal(f.States, []deadletter.State{deadletter.Open}) {
		if acknowledged, err = moveGroups(ctx, t, f, deadletter.GroupAcknowledged, deadletter.GroupOpen, d); err != nil {
			return changed, nil, err
		}
	}
	if changed, causes, err = moveSelected(ctx, t, f, states[1:], deadletter.Open, d); err != nil {
		return changed, nil, err
	}
	_, err = do(ctx, t, sqlf("update cause set state = ? where id in "+ids(causes), groupCode(deadletter.GroupOpen)))
	causes = slices.Compact(slices.Sorted(slices.Values(append(causes, acknowledged...))))
	changed.Groups = int64(len(causes))
	return changed, causes, err
}

// Silence implements deadletter.Querier.
func (s *Store) Silence(ctx context.Context, groups []deadletter.GroupID, until time.Time, by, note string) error {
	return s.write(ctx, "silence groups", func(t *txn) error {
		f := deadletter.Filter{Groups: groups}
		if err := check(&f); err != nil {
			return err
		}
		causes, err := causesOf(ctx, t, groups)
		if err != nil {
			return err
		}
		d := &decision{clean(by), clean(note)}
		_, err = do(ctx, t, sqlf("update cause set silence = ?, changed_by = ?, note = coalesce(nullif(?, ''), note) where id in "+ids(causes), millis(until), d.by, d.note))
		if err != nil {
			return err
		}
		return d.record(ctx, t, deadletter.Silenced, 0, causes)
	})
}

// Expire implements deadletter.IngestStore.
func (s *Store) Expire(ctx context.Context, before time.Time, most int) (n int, err error) {
	err = s.write(ctx, "delete old incidents", func(t *txn) error {
		abandoned := abandonedBefore(t.machineNow, before)
		old, err := all(ctx, t, sqlf("select died, log, off from incident i where coalesce(arrived, died) < ? and not exists"+
			" (select 1 from item t join replay r on r.id = t.replay where t.log = i.log and t.off = i.off and r.state = ? and r.alive >= ?)"+
			" order by coalesce(arrived, died), log, off limit ?", bound(before, 0), string(deadletter.ReplayRunning), abandoned, most), scanSortKey)
		if err != nil {
			return err
		}
		if _, err := do(ctx, t, sqlf("delete from run where written < ?", bound(before, 0))); err != nil {
			return err
		}
		if err := expireDecisions(ctx, t, bound(before, 0)); err != nil {
			return err
		}
		n = len(old)
		byLog := make(map[int64][]int64)
		for _, p := range old {
			byLog[p.log] = append(byLog[p.log], p.off)
		}
		for _, log := range slices.Sorted(maps.Keys(byLog)) {
			if err := remove(ctx, t, log, byLog[log]); err != nil {
				return err
			}
		}
		return expireReplays(ctx, t, bound(before, 0), abandoned, most)
	})
	if err == nil && n < most {
		err = s.sweep(ctx)
	}
	return n, err
}

// abandonAfter is how long a running replay keeps expired incidents without a heartbeat. It outlasts an outage of the store.
const abandonAfter = time.Hour

// abandonedBefore returns the time, in epoch ms, before which a last heartbeat means that a replay's process has died.
func abandonedBefore(now, expiredBefore time.Time) int64 {
	retention := now.Sub(expiredBefore)
	return millis(now.Add(-max(min(abandonAfter, retention), heartbeatTimeout)))
}

// expireReplays deletes the replays that were last active before a time, once no incident refers to them.
func expireReplays(ctx context.Context, t *txn, before, abandoned int64, most int) error {
	old, err := all(ctx, t, sqlf("select id from replay r where alive < ? and (state <> ? or alive < ?)"+
		" and not exists (select 1 from item where replay = r.id) and not exists (select 1 from incident where died_again = r.id) limit ?",
		before, string(deadletter.ReplayRunning), abandoned, most), number)
	if err != nil || len(old) == 0 {
		return err
	}
	for _, rows := range []string{"run where replay", "share where replay", "replay where id"} {
		if _, err := do(ctx, t, sqlf("delete from "+rows+" in "+ids(old))); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes incidents of one partition, and their records' data in error groups and replays.
func remove(ctx context.Context, t *txn, log int64, offsets []int64) error {
	q, err := findQuoting(ctx, t, log, offsets)
	if err != nil {
		return err
	}
	if err := deleteIncidents(ctx, t, log, offsets); err != nil {
		return err
	}
	return q.erase(ctx, t)
}

// deleteIncidents deletes incidents of one partition and updates the counts. If a stopped replay had yet to send a deleted
// incident, that replay counts the incident as skipped.
func deleteIncidents(ctx context.Context, t *txn, log int64, offsets []int64) error {
	which := " = ? and off in " + ids(offsets)
	l, err := countByKey(ctx, t, func(q *query) { q.add("log"+which, log) })
	if err != nil {
		return err
	}
	for a := range l {
		l[a] = -l[a]
	}
	if err := skipItems(ctx, t, func(q *query) { q.add("t.log"+which, log) }); err != nil {
		return err
	}
	for _, table := range []string{"item", "incident"} {
		if _, err := do(ctx, t, sqlf("delete from "+table+" where log"+which, log)); err != nil {
			return err
		}
	}
	if err := deleteImprints(ctx, t, log); err != nil {
		return err
	}
	_, err = applyCounts(ctx, t, l, nil)
	return err
}
