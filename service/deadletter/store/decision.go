package store

import (
	"context"
	"database/sql"
	"slices"

	"delay-scheduler/service/deadletter"
)

// record adds an operator's state change or silence to the audit trail, unless it affected no error group.
func (d *decision) record(ctx context.Context, t *txn, action deadletter.Action, incidents int64, causes []int64) error {
	if len(causes) == 0 {
		return nil
	}
	causes = slices.Compact(slices.Sorted(slices.Values(causes)))
	var id int64
	err := one(ctx, t, sqlf("insert into decision (made, action, changed_by, note, incidents, causes) values (?, ?, ?, ?, ?, ?) returning id",
		millis(t.now), string(action), d.by, d.note, incidents, len(causes)), &id)
	if err != nil {
		return err
	}
	_, err = do(ctx, t, sqlf("insert into decision_cause (decision, code, topic) select cast(? as bigint), code, topic from cause where id in "+ids(causes), id))
	return err
}

// expireDecisions deletes the audit trail's entries from before a time, in epoch ms. Incidents expire with the same cutoff and
// are older than the entries about them, so no incident outlives its entries.
func expireDecisions(ctx context.Context, t *txn, before int64) error {
	if _, err := do(ctx, t, sqlf("delete from decision_cause where decision in (select id from decision where made < ?)", before)); err != nil {
		return err
	}
	_, err := do(ctx, t, sqlf("delete from decision where made < ?", before))
	return err
}

// Decisions implements deadletter.Browser.
func (s *Store) Decisions(ctx context.Context, group deadletter.GroupID, offset, limit int) (list []deadletter.Decision, err error) {
	err = s.read(ctx, "list decisions", func(t *txn) error {
		q := sqlf("select d.made, d.action, d.changed_by, d.note, d.incidents, d.causes, c.code, c.topic from decision d join decision_cause c on c.decision = d.id")
		if group == "" {
			q.add(" where c.code = (select min(code) from decision_cause where decision = d.id)")
		} else {
			q.add(" where c.code = ?", clean(string(group)))
		}
		list, err = all(ctx, t, q.add(" order by d.id desc limit ? offset ?", max(limit, 0), max(offset, 0)), func(row *sql.Rows) (d deadletter.Decision, err error) {
			var made int64
			err = row.Scan(&made, &d.Action, &d.By, &d.Note, &d.Changed.Incidents, &d.Changed.Groups, &d.Group, &d.Topic)
			d.At = moment(made)
			return d, err
		})
		return err
	})
	return list, err
}
