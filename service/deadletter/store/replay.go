package store

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

type stillRunning struct{ id string }

func (e stillRunning) Error() string {
	return fmt.Sprintf("%s is running, or its process has died less than %v ago", e.id, heartbeatTimeout)
}

func (stillRunning) Is(target error) bool { return target == deadletter.ErrRunning }

// Resume implements deadletter.Journal.
func (s *Store) Resume(ctx context.Context, id string) (r deadletter.Replay, err error) {
	err = s.write(ctx, "resume a replay", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		if err != nil {
			return err
		}
		switch {
		case a.State == deadletter.ReplayDone:
			return fmt.Errorf("%w: replay %s is done and cannot be resumed", deadletter.ErrRequest, id)
		case a.reported(t).State == deadletter.ReplayRunning:
			return stillRunning{id}
		}
		if err := refuseOverlap(ctx, t, a.id); err != nil {
			return err
		}
		a.Resumes++
		if a.State == deadletter.ReplayStopped {
			a.recovery.Stopped = true
		}
		if err := a.saveRequest(ctx, t); err != nil {
			return err
		}
		_, err = do(ctx, t, sqlf("update replay set state = ?, ended = 0, why = '', alive = ? where id = ?",
			string(deadletter.ReplayRunning), millis(t.machineNow), a.id))
		if err != nil {
			return err
		}
		a, err = loadReplay(ctx, t, id)
		r = a.Replay
		return err
	})
	return r, err
}

// End implements deadletter.Journal.
func (s *Store) End(ctx context.Context, id string, resumes int64, state deadletter.ReplayState, why string) (r deadletter.Replay, err error) {
	err = s.write(ctx, "end a replay", func(t *txn) error {
		if _, err := loadOwned(ctx, t, id, resumes); err != nil {
			return err
		}
		r, err = end(ctx, t, id, state, why)
		return err
	})
	return r, err
}

func end(ctx context.Context, t *txn, id string, state deadletter.ReplayState, why string) (deadletter.Replay, error) {
	_, err := do(ctx, t, sqlf("update replay set state = ?, why = ?, ended = ?, alive = ? where name = ?",
		string(state), clean(why), millis(t.now), millis(t.machineNow), id))
	if err != nil {
		return deadletter.Replay{}, err
	}
	a, err := loadReplay(ctx, t, id)
	if err == nil && state == deadletter.ReplayDone && a.Request.Sealed != nil {
		a.Request.Sealed.Patch = nil // Delete the edited content: it is no longer needed, and the store keeps no payloads.
		err = a.saveRequest(ctx, t)
	}
	return a.Replay, err
}

// Shares implements deadletter.Journal.
func (s *Store) Shares(ctx context.Context, id string) (shares []deadletter.Share, err error) {
	var a storedReplay
	err = s.read(ctx, "look up a replay's partitions", func(t *txn) error {
		if a, err = loadReplay(ctx, t, id); err != nil {
			return err
		}
		shares, err = all(ctx, t, sqlf("select l.cluster, l.topic_id, l.topic, l.partition, s.waiting from share s join log l on l.id = s.log"+
			" where s.replay = ? order by l.topic, l.partition, l.id", a.id), func(row *sql.Rows) (s deadletter.Share, err error) {
			var topicID []byte
			err = row.Scan(&s.Log.Cluster, &topicID, &s.Log.Topic, &s.Log.Partition, &s.Waiting)
			copy(s.Log.TopicID[:], topicID)
			return s, err
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return shares, s.alive(ctx, a)
}

// Items implements deadletter.Journal.
func (s *Store) Items(ctx context.Context, id string, log deadletter.Log, from int64, most int) (items []deadletter.Item, err error) {
	var a storedReplay
	err = s.read(ctx, "look up a replay's pending records", func(t *txn) error {
		if a, err = loadReplay(ctx, t, id); err != nil {
			return err
		}
		partition, _, err := position(ctx, t, log)
		if err != nil {
			return err
		}
		items, err = all(ctx, t, sqlf("select t.off from item t where t.replay = ? and t.log = ? and t.off >= ? and t.off >= "+done+" and t.state = ? order by t.off limit ?",
			a.id, partition, from, taken, most), func(row *sql.Rows) (item deadletter.Item, err error) {
			item.Position = delay.Position{Topic: log.Topic, Partition: log.Partition}
			err = row.Scan(&item.Position.Offset)
			return item, err
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return items, s.alive(ctx, a)
}

// replayShare is a replay's progress in one partition, with the operator and the note of the replay.
type replayShare struct {
	replay, log int64
	done        int64 // every item below this offset is sent or skipped
	decision
}

func loadShare(ctx context.Context, t *txn, id string, log deadletter.Log) (p replayShare, err error) {
	if p.replay, err = replayID(ctx, t, id); err != nil {
		return p, err
	}
	if _, err = do(ctx, t, sqlf("update replay set alive = ? where id = ?", millis(t.machineNow), p.replay)); err != nil {
		return p, err
	}
	if p.log, _, err = position(ctx, t, log); err != nil {
		return p, err
	}
	err = one(ctx, t, sqlf("select s.done, r.changed_by, r.note from share s join replay r on r.id = s.replay where s.replay = ? and s.log = ?",
		p.replay, p.log), &p.done, &p.by, &p.note)
	if err != nil {
		return p, fmt.Errorf("partition %d of %s in replay %s: %w", log.Partition, log.Topic, id, err)
	}
	return p, nil
}

// Skip implements deadletter.Journal.
func (s *Store) Skip(ctx context.Context, id string, log deadletter.Log, skips []deadletter.Skip) error {
	return s.write(ctx, "record a replay's skipped records", func(t *txn) error {
		p, err := loadShare(ctx, t, id, log)
		if err != nil {
			return err
		}
		a, err := loadReplay(ctx, t, id)
		if err != nil {
			return err
		}
		before := a.StaleCounts
		byReason := map[deadletter.Skip][]int64{}
		for _, skip := range skips {
			reason := deadletter.Skip{Why: skip.Why, Stale: skip.Stale}
			byReason[reason] = append(byReason[reason], skip.Position.Offset)
		}
		var passed int64
		for reason, offsets := range byReason {
			for some := range slices.Chunk(offsets, skipsAtOnce) {
				n, err := p.skip(ctx, t, some, reason.Why)
				if err != nil {
					return err
				}
				passed += n
				a.Count(reason.Stale, n)
			}
		}
		if a.StaleCounts != before {
			if err := a.saveRequest(ctx, t); err != nil {
				return err
			}
		}
		return countItems(ctx, t, p.replay, p.log, "skipped", passed)
	})
}

// skipsAtOnce is how many dead letters one statement skips. After an outage, most of a replay may have expired.
const skipsAtOnce = 1000

// skip marks the unsent items among the offsets as skipped, notes why on their incidents, and returns their number.
func (p *replayShare) skip(ctx context.Context, t *txn, offsets []int64, why string) (int64, error) {
	q := sqlf("update item set state = ? where replay = ? and log = ? and off in "+ids(offsets)+" and off >= ? and state = ? returning off",
		skipped, p.replay, p.log, p.done, taken)
	changed, err := all(ctx, t, q, number)
	if err == nil {
		_, err = do(ctx, t, sqlf("update incident set note = ? where log = ? and off in "+ids(changed), clean(why), p.log))
	}
	return int64(len(changed)), err
}

// Sent implements deadletter.Journal.
func (s *Store) Sent(ctx context.Context, id string, log deadletter.Log, below int64) error {
	return s.write(ctx, "record a replay's sent records", func(t *txn) error {
		p, err := loadShare(ctx, t, id, log)
		if err != nil || below <= p.done {
			return err
		}
		if _, err := p.markSent(ctx, t, p.done, below, ""); err != nil {
			return err
		}
		if _, err := do(ctx, t, sqlf("update share set done = ? where replay = ? and log = ?", below, p.replay, p.log)); err != nil {
			return err
		}
		return countMerges(ctx, t, id, p.log, below)
	})
}

// Written implements deadletter.Journal.
func (s *Store) Written(ctx context.Context, id string, log deadletter.Log, records, merged []int64) error {
	return s.write(ctx, "record a replay's sent records", func(t *txn) error {
		p, err := loadShare(ctx, t, id, log)
		if err != nil {
			return err
		}
		if _, err := p.markWritten(ctx, t, records); err != nil {
			return err
		}
		n, err := p.markWritten(ctx, t, merged)
		if err != nil || n == 0 {
			return err
		}
		a, err := loadReplay(ctx, t, id)
		if err != nil {
			return err
		}
		a.merges.Sent += n
		return a.saveRequest(ctx, t)
	})
}

// markWritten marks the unsent items among the offsets as sent, and returns their number.
func (p *replayShare) markWritten(ctx context.Context, t *txn, offsets []int64) (total int64, err error) {
	for some := range slices.Chunk(slices.Sorted(slices.Values(offsets)), skipsAtOnce) {
		from := max(some[0], p.done)
		among := " and off in " + ids(some)
		n, err := p.markSent(ctx, t, from, some[len(some)-1]+1, among)
		if err != nil {
			return 0, err
		}
		_, err = do(ctx, t, sqlf("update item set state = ? where replay = ? and log = ? and off >= ? and state = ?"+among, written, p.replay, p.log, from, taken))
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// markSent updates the incidents and the counts for the unsent items in a range of offsets, and returns their number. The SQL text
// among may narrow the range. The caller must then keep the items from counting as unsent.
func (p *replayShare) markSent(ctx context.Context, t *txn, from, below int64, among string) (int64, error) {
	these := func(q *query) {
		q.add("replay = ? and log = ? and off >= ? and off < ? and state = ?"+among, p.replay, p.log, from, below, taken)
	}
	q := sqlf("select count(*), cast(coalesce(sum(again), 0) as bigint) from item where ")
	these(q)
	var n, again int64
	if err := one(ctx, t, q, &n, &again); err != nil {
		return 0, err
	}
	_, _, err := move(ctx, t, func(q *query) {
		// The bounds on i.off repeat those of the subquery. Without them, the database would read all incidents of the partition.
		q.add("i.log = ? and i.off >= ? and i.off < ? and i.off in (select off from item where ", p.log, from, below)
		these(q)
		q.add(")")
	}, code(deadletter.Replayed), &p.decision)
	if err != nil {
		return 0, err
	}
	if _, err := do(ctx, t, sqlf("update replay set died_again = died_again + ? where id = ?", again, p.replay)); err != nil {
		return 0, err
	}
	return n, countItems(ctx, t, p.replay, p.log, "sent", n)
}
