package store

import (
	"context"
	"database/sql"

	"delay-scheduler/service/deadletter"
)

// A store's birth is a row of the table "version", whose version is minus the time in epoch ms. Unlike a migration, that allows a
// rollback, and unlike a table of its own, any restored backup replaces it. A store that an older release made has no such row.
// The version -1 marks a store that has found the checkpoints of an earlier one.
const selectBirth = "select -min(version_id), exists (select 1 from version where version_id = -1) from version"

// MarkSuccessor records that Kafka has checkpoints that are older than this store. They will expire.
func (s *Store) MarkSuccessor(ctx context.Context) error {
	return s.write(ctx, "record that an earlier store has made replays", func(t *txn) error {
		_, err := do(ctx, t, sqlf("insert into version (version_id, is_applied) select -1, true"+
			" where exists (select 1 from version where version_id < -1) on conflict do nothing"))
		return err
	})
}

// Inherited implements deadletter.Journal.
func (s *Store) Inherited(ctx context.Context, id string) (found deadletter.Inherited, err error) {
	err = s.read(ctx, "compare a replay's dead letters with the store's age", func(t *txn) error {
		var born int64
		if err := one(ctx, t, sqlf(selectBirth), &born, &found.Successor); err != nil || born == 0 {
			return err
		}
		replay, err := replayID(ctx, t, id)
		if err != nil {
			return err
		}
		// An incident has a note once an operator has decided on it, or a replay that was not refused has skipped it.
		q := sqlf("select i.died from incident i where i.died > 0 and i.died < ? and i.note = ''"+
			" and i.off < (select history from log where id = i.log)"+
			" and exists (select 1 from item t where t.replay = ? and t.log = i.log and t.off = i.off and t.state = ?)"+
			" order by i.died limit 1", born, replay, taken)
		_, err = all(ctx, t, q, func(row *sql.Rows) (int64, error) {
			ms, err := number(row)
			found.Oldest = moment(ms)
			found.Birth = moment(born)
			return ms, err
		})
		return err
	})
	return found, err
}
