package store

import (
	"context"
	"database/sql"
	"time"

	"delay-scheduler/service/deadletter"
)

// A store's birth is a row of the table "version", whose version is minus the time in epoch ms. Unlike a migration, that allows a
// rollback, and unlike a table of its own, any restored backup replaces it. A store that an older release made has no such row.
const selectBirth = "select -min(version_id) from version"

var _ deadletter.DatedJournal = (*Store)(nil)

// OldestInherited implements deadletter.DatedJournal.
func (s *Store) OldestInherited(ctx context.Context, id string) (died, birth time.Time, err error) {
	err = s.read(ctx, "compare a replay's dead letters with the store's age", func(t *txn) error {
		var born int64
		if err := one(ctx, t, sqlf(selectBirth), &born); err != nil || born == 0 {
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
			died = moment(ms)
			birth = moment(born)
			return ms, err
		})
		return err
	})
	return died, birth, err
}
