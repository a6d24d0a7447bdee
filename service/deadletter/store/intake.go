package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter"
)

// Next implements deadletter.IngestStore.
func (s *Store) Next(ctx context.Context, log deadletter.Log) (next int64, err error) {
	err = s.read(ctx, "look up a partition's read position", func(t *txn) error {
		_, next, err = position(ctx, t, log)
		return err
	})
	return next, err
}

// NextOfAll implements deadletter.Store.
func (s *Store) NextOfAll(ctx context.Context, logs []deadletter.Log) ([]int64, error) {
	next := make([]int64, len(logs))
	err := s.read(ctx, "look up the read positions", func(t *txn) (err error) {
		for i := 0; i < len(logs) && err == nil; i++ {
			_, next[i], err = position(ctx, t, logs[i])
		}
		return err
	})
	return next, err
}

// Reached implements deadletter.IngestStore.
func (s *Store) Reached(ctx context.Context, log deadletter.Log) (at offset.Position, err error) {
	err = s.read(ctx, "look up a partition's read position", func(t *txn) error {
		id, next, err := position(ctx, t, log)
		epoch := int32(-1)
		if err == nil && id != 0 {
			err = one(ctx, t, sqlf("select case when epoch_at = next then epoch else -1 end from log where id = ?", id), &epoch)
		}
		at = offset.Position{Next: next, Epoch: offset.EpochOf(epoch)}
		return err
	})
	return at, err
}

// ReadTopics implements deadletter.Store.
func (s *Store) ReadTopics(ctx context.Context) (topics []string, err error) {
	err = s.read(ctx, "list the topics that were read", func(t *txn) error {
		topics, err = storedTopics(ctx, t)
		return err
	})
	return slices.DeleteFunc(topics, s.hide), err
}

func storedTopics(ctx context.Context, t *txn) ([]string, error) {
	return all(ctx, t, sqlf("select distinct topic from log"), func(row *sql.Rows) (topic string, err error) {
		err = row.Scan(&topic)
		return topic, err
	})
}

// position returns a partition's row id and the next offset to read. For a partition that was never read, next
// is -1 and id may be 0.
func position(ctx context.Context, t *txn, log deadletter.Log) (id, next int64, err error) {
	var none offset.TopicID // a zero topic id, stored or given, matches any id
	err = one(ctx, t, sqlf("select id, next from log where cluster = ? and topic = ? and partition = ? and (topic_id in (?, ?) or ?) order by topic_id = ? desc, id desc limit 1",
		log.Cluster, clean(log.Topic), log.Partition, log.TopicID[:], none[:], log.TopicID == none, log.TopicID[:]), &id, &next)
	if errors.Is(err, deadletter.ErrUnknown) {
		return 0, -1, nil
	}
	return id, next, err
}

func (s *Store) add(ctx context.Context, pages []deadletter.Page) (news []deadletter.News, err error) {
	err = s.write(ctx, "store incidents", func(t *txn) error {
		mask, err := noteMask(ctx, t, s.mask)
		if err != nil {
			return err
		}
		var dead []*incoming
		for i := range pages {
			found, err := advanceLog(ctx, t, &pages[i])
			if err != nil {
				return err
			}
			dead = append(dead, found...)
		}
		if len(dead) == 0 {
			return nil
		}
		news, err = insertIncidents(ctx, t, dead, mask)
		return err
	})
	return news, err
}

// incoming is an incident that is being stored, with the ids that its row needs.
type incoming struct {
	*deadletter.Incident
	log   int64
	group *groupBatch
	again int64 // the id of the replay that sent the record before it failed again, or 0
}

// edit replaces d.Incident with a copy that may be modified, and returns the copy. The original must stay
// unchanged, because the caller of Store.Add may retry with the same incident after a rollback.
func (d *incoming) edit() *deadletter.Incident {
	d.Incident = new(*d.Incident)
	return d.Incident
}

// advanceLog saves p.Next as the next offset to read in the page's partition, and returns the page's incidents
// that are not yet stored.
func advanceLog(ctx context.Context, t *txn, p *deadletter.Page) ([]*incoming, error) {
	id, next, err := position(ctx, t, p.Log)
	if err != nil {
		return nil, err
	}
	if next != p.From {
		return nil, fmt.Errorf("partition %d of %s, from offset %d: %w", p.Log.Partition, p.Log.Topic, p.From, deadletter.ErrMoved)
	}
	history := p.History
	if id == 0 {
		err = one(ctx, t, sqlf("insert into log (cluster, topic_id, topic, partition, next, lost, history, epoch, epoch_at) values (?, ?, ?, ?, ?, ?, ?, ?, ?) returning id",
			clean(p.Log.Cluster), p.Log.TopicID[:], clean(p.Log.Topic), p.Log.Partition, p.Next, p.Lost, history, p.Epoch.Number(), p.Next), &id)
	} else {
		err = one(ctx, t, sqlf("update log set next = ?, lost = lost + ?, history = coalesce(history, ?), epoch = ?, epoch_at = ?,"+
			" topic_id = coalesce(nullif(topic_id, ?), ?) where id = ? returning history",
			p.Next, p.Lost, history, p.Epoch.Number(), p.Next, new(offset.TopicID)[:], p.Log.TopicID[:], id), &history)
	}
	if err == nil && p.Next < p.From {
		err = truncateLog(ctx, t, id, p.Next)
	}
	if err != nil || len(p.Incidents) == 0 {
		return nil, err
	}
	dead, err := withoutStored(ctx, t, id, p.Incidents)
	for _, d := range dead {
		if d.Arrival.Redate && d.Position.Offset >= history {
			d.edit().Died = d.Arrival.At
		}
	}
	return dead, err
}

// truncateLog deletes a partition's incidents from an offset on, after Kafka truncated the partition.
func truncateLog(ctx context.Context, t *txn, log, from int64) error {
	if _, err := do(ctx, t, sqlf("update log set history = ? where id = ? and history > ?", from, log, from)); err != nil {
		return err
	}
	gone, err := all(ctx, t, sqlf("select off from incident where log = ? and off >= ?", log, from), number)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(gone, 1000) {
		if err := remove(ctx, t, log, some); err != nil {
			return err
		}
	}
	return nil
}

func withoutStored(ctx context.Context, t *txn, log int64, incidents []deadletter.Incident) ([]*incoming, error) {
	first := incidents[0].Position.Offset
	last := incidents[0].Position.Offset
	for i := range incidents {
		first = min(first, incidents[i].Position.Offset)
		last = max(last, incidents[i].Position.Offset)
	}
	stored, err := all(ctx, t, sqlf("select off from incident where log = ? and off between ? and ?", log, first, last), number)
	if err != nil {
		return nil, err
	}
	known := make(map[int64]bool, len(stored)+len(incidents))
	for _, offset := range stored {
		known[offset] = true
	}
	dead := make([]*incoming, 0, len(incidents))
	for i := range incidents {
		one := &incidents[i]
		if !known[one.Position.Offset] {
			known[one.Position.Offset] = true
			dead = append(dead, &incoming{Incident: one, log: log})
		}
	}
	return dead, nil
}

// insertIncidents stores new incidents, links them to replays, and updates the counts and the error groups.
func insertIncidents(ctx context.Context, t *txn, dead []*incoming, mask int64) ([]deadletter.News, error) {
	groups, err := assignGroups(ctx, t, dead)
	if err != nil {
		return nil, err
	}
	if err := link(ctx, t, dead); err != nil {
		return nil, err
	}
	if err := trace(ctx, t, dead); err != nil {
		return nil, err
	}
	if err := noteUnlinked(ctx, t, dead); err != nil {
		return nil, err
	}
	counts := make(countDeltas)
	rows := make([][]any, len(dead))
	for n, d := range dead {
		branch, err := d.group.branch(ctx, t, branchKey{clean(d.Born.Topic), clean(d.Previous.Topic), clean(d.TargetGroup), clean(d.Target), clean(d.Doubt)})
		if err != nil {
			return nil, err
		}
		rows[n] = incidentRow(d.Incident, d.log, branch, d.group.sample, d.again, mask)
		counts[tallyKey{branch, millis(d.Died) / hour, open, int64(d.Attempts), int64(d.Replays)}]++
		d.group.take(d.Incident, t.now)
	}
	if err := t.engine.insert(ctx, t.Tx, "incident", incidentColumns, rows, ""); err != nil {
		return nil, err
	}
	if err := updateImprints(ctx, t, dead); err != nil {
		return nil, err
	}
	if err := counts.write(ctx, t); err != nil {
		return nil, err
	}
	news := make([]deadletter.News, len(groups))
	for i, g := range groups {
		if news[i], err = g.close(ctx, t); err != nil {
			return nil, err
		}
	}
	return news, nil
}
