package store

import (
	"cmp"
	"context"
	"database/sql"
	"slices"

	"delay-scheduler/service/deadletter"
)

// recovery is what the next process needs to know if a replay crashes. A stored replay may lack it,
// so the zero value must be safe.
type recovery struct {
	// Stopped is set from the resumption of a stopped replay until it may send.
	Stopped bool `json:"stopped,omitempty"`
	// Since is when the journal was last known to be complete, in epoch ms; 0: when the replay began.
	Since     int64   `json:"since,omitempty"`
	MayRepeat string  `json:"may_repeat,omitempty"`
	InDoubt   []int64 `json:"in_doubt,omitempty"` // the partitions' row ids
}

// Recovery implements deadletter.Journal.
func (s *Store) Recovery(ctx context.Context, id string) (r deadletter.Recovery, err error) {
	err = s.read(ctx, "look up a replay's progress", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		if err != nil {
			return err
		}
		logs, err := logsByID(ctx, t)
		if err != nil {
			return err
		}
		r.Crashed = !a.recovery.Stopped
		r.Age = t.now.Sub(moment(cmp.Or(a.recovery.Since, millis(a.Began))))
		for _, log := range a.recovery.InDoubt {
			r.InDoubt = append(r.InDoubt, logs[log])
		}
		r.Recorded, err = all(ctx, t, sqlf("select log from share where replay = ? and done > 0", a.id), func(row *sql.Rows) (deadletter.Log, error) {
			log, err := number(row)
			return logs[log], err
		})
		return err
	})
	return r, err
}

// Reconciled implements deadletter.Journal.
func (s *Store) Reconciled(ctx context.Context, id string, resumes int64, mayRepeat string, inDoubt []deadletter.Log) error {
	return s.write(ctx, "record a replay's recovery", func(t *txn) error {
		a, err := loadOwned(ctx, t, id, resumes)
		if err != nil {
			return err
		}
		a.recovery = recovery{Since: millis(t.now), MayRepeat: mayRepeat}
		for _, log := range inDoubt {
			row, _, err := position(ctx, t, log)
			if err != nil {
				return err
			}
			a.recovery.InDoubt = append(a.recovery.InDoubt, row)
		}
		a.merges.Unsent = nil // Their batches were not completed.
		return a.saveRequest(ctx, t)
	})
}

// refuseInDoubt fails if a new replay has selected a dead letter that one of the stopped replays may have sent.
func refuseInDoubt(ctx context.Context, t *txn, id int64, stopped []int64) error {
	others, err := all(ctx, t, sqlf(selectReplay+" where r.id in "+ids(stopped)), scanReplay)
	if err != nil {
		return err
	}
	for _, a := range slices.DeleteFunc(others, func(a storedReplay) bool { return len(a.recovery.InDoubt) == 0 }) {
		var shared bool
		err := one(ctx, t, sqlf("select exists (select 1 from item t where t.replay = ? and t.log in "+ids(a.recovery.InDoubt)+" and t.state = ? and t.off >= "+done+
			" and exists (select 1 from item n where n.replay = ? and n.log = t.log and n.off = t.off))", a.id, taken, id), &shared)
		if err != nil {
			return err
		}
		if shared {
			return &deadletter.RepeatError{Replay: a.ID, Cause: a.MayRepeat}
		}
	}
	return nil
}
