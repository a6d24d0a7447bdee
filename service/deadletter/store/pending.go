package store

import (
	"context"
	"database/sql"
	"fmt"

	"delay-scheduler/service/deadletter"
)

// pendingError refuses a change to incidents that a running replay has yet to send.
type pendingError struct {
	replay string
	count  int64
}

func (e pendingError) Error() string {
	return fmt.Sprintf("nothing was changed, because replay %s is running and may still send %d of them: "+
		"stop it or wait for it, then try again. If its process has died, try again after %v", e.replay, e.count, heartbeatTimeout)
}

func (pendingError) Is(target error) bool { return target == deadletter.ErrRunning }

// pendingAmong returns an SQL condition that selects the dead letters of the given replays whose incidents match the parameter
// where. The query must give the alias t to the table "item", which has one row for each dead letter of a replay.
func pendingAmong(replays []int64, where condition) condition {
	return func(q *query) {
		q.add("t.replay in " + ids(replays) + " and (t.log, t.off) in (select i.log, i.off from incident i where ")
		where(q)
		q.add(")")
	}
}

// unfinished returns the row ids of the replays that are in the given state and still have dead letters to send.
func unfinished(ctx context.Context, t *txn, state deadletter.ReplayState) ([]int64, error) {
	return all(ctx, t, sqlf("select distinct s.replay from share s join replay r on r.id = s.replay where s.waiting > 0 and r.state = ?", string(state)), number)
}

// refusePending fails if the SQL condition matches an incident that a running replay has selected but not recorded as
// sent. An operator must not change such an incident: the store can neither tell whether it was sent, nor stop the send.
func refusePending(ctx context.Context, t *txn, where condition) error {
	running, err := unfinished(ctx, t, deadletter.ReplayRunning)
	if err != nil || len(running) == 0 {
		return err
	}
	q := sqlf("select (select name from replay where id = t.replay), count(*) from item t where t.state = ? and t.off >= "+done+" and ", taken)
	pendingAmong(running, where)(q)
	found, err := all(ctx, t, q.add(" group by t.replay order by t.replay limit 1"), func(row *sql.Rows) (e pendingError, err error) {
		err = row.Scan(&e.replay, &e.count)
		return e, err
	})
	if err == nil && len(found) > 0 {
		return found[0]
	}
	return err
}

// withdraw makes stopped replays skip the incidents that match the SQL condition.
func withdraw(ctx context.Context, t *txn, where condition) error {
	stopped, err := unfinished(ctx, t, deadletter.ReplayStopped)
	if err != nil || len(stopped) == 0 {
		return err
	}
	return skipItems(ctx, t, pendingAmong(stopped, where))
}

// SkipClosed implements deadletter.Journal.
func (s *Store) SkipClosed(ctx context.Context, id string) error {
	return s.write(ctx, "skip a replay's closed records", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		if err != nil || a.Request.Again {
			return err
		}
		return skipItems(ctx, t, func(q *query) {
			q.add("t.replay = ? and exists (select 1 from incident i where i.log = t.log and i.off = t.off and i.state <> ?)", a.id, open)
		})
	})
}
