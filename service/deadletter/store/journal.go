package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/service/deadletter"
)

// heartbeatTimeout is how long a running replay may go without a heartbeat before another process may resume it.
const heartbeatTimeout = 30 * time.Second

type storedReplay struct {
	deadletter.Replay
	id       int64
	alive    int64
	edits    precheckEdits
	merges   merges
	recovery recovery
}

const selectReplay = `select r.id, r.name, r.request, r.state, r.began, r.ended, r.alive, r.why, r.selected, r.sent, r.skipped,
	r.died_again, r.traced, r.unlinked, (select cast(coalesce(sum(waiting), 0) as bigint) from share where replay = r.id) from replay r`

func scanReplay(row *sql.Rows) (a storedReplay, err error) {
	var request []byte
	var began, ended, traced, unlinked int64
	err = row.Scan(&a.id, &a.ID, &request, &a.State, &began, &ended, &a.alive, &a.Why, &a.Selected, &a.Sent, &a.Skipped, &a.DiedAgain, &traced, &unlinked, &a.Left)
	if err != nil {
		return storedReplay{}, err
	}
	a.DiedAgainUnknown = a.DiedAgain < a.Sent && (unlinked == withoutPosition || unlinked == withPosition && traced < a.Sent)
	a.Began = moment(began)
	a.Ended = moment(ended)
	if err := a.decodeRequest(request); err != nil {
		return storedReplay{}, fmt.Errorf("read the request of replay %s: %w", a.ID, err)
	}
	return a, nil
}

// reported returns the replay as readers see it.
func (a *storedReplay) reported(t *txn) deadletter.Replay {
	r := a.Replay
	if r.State == deadletter.ReplayRunning && t.machineNow.Sub(moment(a.alive)) >= heartbeatTimeout {
		r.State = deadletter.ReplayInterrupted
	}
	return r
}

func loadReplay(ctx context.Context, t *txn, id string) (storedReplay, error) {
	found, err := all(ctx, t, sqlf(selectReplay+" where r.name = ?", id), scanReplay)
	if err != nil {
		return storedReplay{}, err
	}
	if len(found) == 0 {
		return storedReplay{}, fmt.Errorf("replay %s: %w", id, deadletter.ErrUnknown)
	}
	return found[0], nil
}

// loadOwned loads a replay, and fails if another process has resumed or ended it.
func loadOwned(ctx context.Context, t *txn, id string, resumes int64) (storedReplay, error) {
	a, err := loadReplay(ctx, t, id)
	owned := a.State == deadletter.ReplayRunning && a.Resumes == resumes
	if err == nil && !owned {
		err = deadletter.ErrReplaced
	}
	return a, err
}

func replayID(ctx context.Context, t *txn, name string) (id int64, err error) {
	err = one(ctx, t, sqlf("select id from replay where name = ?", name), &id)
	if errors.Is(err, deadletter.ErrUnknown) {
		return 0, fmt.Errorf("replay %s: %w", name, err)
	}
	return id, err
}

// Replays implements deadletter.Journal.
func (s *Store) Replays(ctx context.Context, most int) (list []deadletter.Replay, err error) {
	err = s.read(ctx, "list replays", func(t *txn) error {
		found, err := all(ctx, t, sqlf(selectReplay+" order by r.id desc limit ?", most), scanReplay)
		for _, a := range found {
			list = append(list, a.reported(t))
		}
		return err
	})
	return list, err
}

// Replay implements deadletter.Journal.
func (s *Store) Replay(ctx context.Context, id string) (r deadletter.Replay, err error) {
	err = s.read(ctx, "look up a replay", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		r = a.reported(t)
		return err
	})
	return r, err
}

// Alive implements deadletter.Journal.
func (s *Store) Alive(ctx context.Context, id string) error {
	return s.write(ctx, "record a replay's heartbeat", func(t *txn) error {
		n, err := do(ctx, t, sqlf("update replay set alive = ? where name = ?", millis(t.machineNow), id))
		if err == nil && n == 0 {
			err = fmt.Errorf("replay %s: %w", id, deadletter.ErrUnknown)
		}
		return err
	})
}

// alive records a heartbeat for a replay, unless its last one is recent.
func (s *Store) alive(ctx context.Context, a storedReplay) error {
	if s.now().Sub(moment(a.alive)) < heartbeatTimeout/6 {
		return nil
	}
	return s.Alive(ctx, a.ID)
}

// Begin implements deadletter.Journal. If a replay with this id exists, Begin returns it, so that a call is safe to retry.
func (s *Store) Begin(ctx context.Context, id string, r deadletter.Request, limit int32) (begun deadletter.Replay, err error) {
	err = s.write(ctx, "begin a replay", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		if errors.Is(err, deadletter.ErrUnknown) {
			err = begin(ctx, t, id, r, limit)
			if err == nil {
				a, err = loadReplay(ctx, t, id)
			}
		}
		begun = a.Replay
		return err
	})
	return begun, err
}

func begin(ctx context.Context, t *txn, name string, r deadletter.Request, limit int32) error {
	request, err := storedRequest{Request: r}.encode()
	if err != nil {
		return err
	}
	var id int64
	err = one(ctx, t, sqlf("insert into replay (name, request, changed_by, note, state, began, alive, selected) values (?, ?, ?, ?, ?, ?, ?, 0) returning id",
		name, request, clean(r.By), clean(r.Note), string(deadletter.ReplayRunning), millis(t.now), millis(t.machineNow)), &id)
	if err != nil {
		return err
	}
	if err := takeItems(ctx, t, id, r, limit); err != nil {
		return err
	}
	if err := refuseOverlap(ctx, t, id); err != nil {
		return err
	}
	// Stopped replays must skip the incidents that the new replay has selected. Check first whether any other replay
	// is unfinished: usually none is, which saves a slow search.
	stopped, err := all(ctx, t, sqlf("select distinct replay from share where waiting > 0 and replay <> ?", id), number)
	if err != nil || len(stopped) == 0 {
		return err
	}
	if !r.Again {
		if err := refuseInDoubt(ctx, t, id, stopped); err != nil {
			return err
		}
		if err := refuseBehind(ctx, t, id, r.Checkpoints); err != nil {
			return err
		}
	}
	err = skipItems(ctx, t, func(q *query) {
		q.add("t.replay in "+ids(stopped)+" and (t.log, t.off) in (select log, off from item where replay = ?)", id)
	})
	if err != nil || !r.Again {
		return err
	}
	// Request.Again accepts duplicates only of its own selection, which the other replays have now skipped.
	return refuseBehind(ctx, t, id, r.Checkpoints)
}

// takeItems stores which incidents a new replay will send. Dead letters that arrive later are never added.
func takeItems(ctx context.Context, t *txn, id int64, r deadletter.Request, limit int32) error {
	head := fmt.Sprintf("insert into item (replay, log, off, state) select %d, x.log, x.off, %d from (select i.log, i.off from ", id, taken)
	r.Max += r.Passed
	selected, err := selectForReplay(ctx, t, &r, limit, head, func(q *query) (int64, error) {
		q.add(") x")
		if r.Max > 0 {
			// The selection reads the table "item". Sorting completes it first, or PostgreSQL might scan the new rows for each incident.
			q.add(" order by x.log, x.off")
		}
		return do(ctx, t, q)
	})
	if err != nil {
		return err
	}
	for _, q := range []*query{
		sqlf("insert into share (replay, log, waiting) select replay, log, count(*) from item where replay = ? group by replay, log", id),
		sqlf("update replay set selected = ? where id = ?", selected, id),
	} {
		if _, err := do(ctx, t, q); err != nil {
			return err
		}
	}
	return nil
}

// refuseOverlap fails if another running replay has incidents of one of the same topics.
func refuseOverlap(ctx context.Context, t *txn, id int64) error {
	const topics = "select l.cluster, l.topic from share s join log l on l.id = s.log where s.replay = "
	others, err := all(ctx, t, sqlf("select r.name from replay r where r.state = ? and r.id <> ? and exists ("+topics+"r.id intersect "+topics+"?) order by r.id limit 1",
		string(deadletter.ReplayRunning), id, id), func(row *sql.Rows) (name string, err error) {
		err = row.Scan(&name)
		return name, err
	})
	if err == nil && len(others) > 0 {
		err = fmt.Errorf("%w: %s", deadletter.ErrRunning, others[0])
	}
	return err
}

// done is an SQL subquery for a replay's progress in one partition: the offset below which every dead letter
// is sent or skipped. The outer query must alias the table "item" (one row per dead letter of a replay) as t.
const done = "(select s.done from share s where s.replay = t.replay and s.log = t.log)"

// skipItems makes replays skip their unsent dead letters that match an SQL condition, and updates the replays'
// counts. The condition refers to the table "item" as t.
func skipItems(ctx context.Context, t *txn, where condition) error {
	q := sqlf("select t.replay, t.log, count(*) from item t where t.state = ? and t.off >= "+done+" and ", taken)
	where(q)
	type loss struct{ replay, log, count int64 }
	lost, err := all(ctx, t, q.add(" group by t.replay, t.log"), func(row *sql.Rows) (l loss, err error) {
		err = row.Scan(&l.replay, &l.log, &l.count)
		return l, err
	})
	if err != nil || len(lost) == 0 {
		return err
	}
	for _, l := range lost {
		if err := countItems(ctx, t, l.replay, l.log, "skipped", l.count); err != nil {
			return err
		}
	}
	q = sqlf("update item as t set state = ? where t.state = ? and t.off >= "+done+" and ", skipped, taken)
	where(q)
	_, err = do(ctx, t, q)
	return err
}

// countItems records that a replay has sent or skipped n more dead letters. The parameter "as" is "sent" or "skipped".
func countItems(ctx context.Context, t *txn, replay, log int64, as string, n int64) error {
	if _, err := do(ctx, t, sqlf("update share set waiting = waiting - ? where replay = ? and log = ?", n, replay, log)); err != nil {
		return err
	}
	_, err := do(ctx, t, sqlf("update replay set "+as+" = "+as+" + ? where id = ?", n, replay))
	return err
}
