package store

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// These are the values of the SQL column replay.unlinked. The column is set when a new dead letter might be one of the replay's
// records failing again, but cannot be traced to any replay. Replay.DiedAgainUnknown is derived from it.
const (
	// withPosition means that each untraced dead letter names the offset at which its record was consumed. Once the replay has
	// stored all the offsets that it wrote, comparing the offsets shows whether those records came from the replay.
	withPosition = 1
	// withoutPosition means that an untraced dead letter does not say at which offset its record was consumed, or that this offset
	// cannot be trusted. Nothing can then tell whether the record came from the replay.
	withoutPosition = 2
)

// traceSkew is the clock skew that is tolerated when a dead letter's arrival time is compared with the time of a replay.
const traceSkew = time.Minute

// Wrote implements deadletter.Journal.
func (s *Store) Wrote(ctx context.Context, id string, log deadletter.Log, runs []deadletter.Run) error {
	return s.write(ctx, "record where a replay wrote", func(t *txn) error {
		p, err := loadShare(ctx, t, id, log)
		if err != nil {
			return err
		}
		var traced, unlinked int64
		for _, r := range runs {
			sources, err := json.Marshal(r.Sources)
			if err != nil {
				return err
			}
			n, err := do(ctx, t, sqlf("insert into run (topic, partition, first, replay, log, written, sources) values (?, ?, ?, ?, ?, ?, ?) on conflict do nothing",
				r.First.Topic, r.First.Partition, r.First.Offset, p.replay, p.log, millis(r.At), string(sources)))
			if err != nil {
				return err
			}
			traced += n * int64(len(r.Sources)+r.Repeats)
		}
		err = one(ctx, t, sqlf("update replay set traced = traced + ? where id = ? returning unlinked", traced, p.replay), &unlinked)
		if err != nil || unlinked == 0 || traced == 0 {
			return err
		}
		return traceStored(ctx, t, log.Cluster, runs)
	})
}

// traceStored links already stored dead letters to the replay that sent their records. It is needed because a
// replayed record can fail again, and be stored, before the replay has recorded the offsets that it wrote.
func traceStored(ctx context.Context, t *txn, cluster string, runs []deadletter.Run) error {
	since := millis(runs[0].At)
	low := runs[0].First.Offset
	var high int64
	for _, r := range runs {
		since = min(since, millis(r.At))
		low = min(low, r.First.Offset)
		high = max(high, r.First.Offset+int64(len(r.Sources)))
	}
	// Read in pages to bound the memory.
	const page = 5000
	at := since - traceSkew.Milliseconds()
	var log, off int64
	for {
		dead, err := all(ctx, t, sqlf("select coalesce(i.arrived, i.died), i.log, i.off, i.key, (select born from branch where id = i.branch), i.born_partition, i.born_offset"+
			" from incident i where coalesce(i.arrived, i.died) >= ? and (coalesce(i.arrived, i.died), i.log, i.off) > (?, ?, ?)"+
			" and i.replayed_from = '' and i.born_offset >= ? and i.born_offset < ? and (select cluster from log where id = i.log) = ? order by 1, 2, 3 limit ?",
			at, at, log, off, low, high, cluster, page), func(row *sql.Rows) (*incoming, error) {
			i := &deadletter.Incident{Cluster: cluster}
			err := row.Scan(&at, &log, &off, &i.Key, &i.Born.Topic, &i.Born.Partition, &i.Born.Offset)
			i.Position.Offset = off
			return &incoming{Incident: i, log: log}, err
		})
		if err == nil {
			err = relink(ctx, t, dead)
		}
		if err != nil || len(dead) < page {
			return err
		}
	}
}

// relink links incidents that are already stored to the replays that sent their records, and updates their rows and counts.
func relink(ctx context.Context, t *txn, dead []*incoming) error {
	if err := trace(ctx, t, dead); err != nil {
		return err
	}
	counts := make(countDeltas)
	for _, d := range dead {
		if d.again == 0 {
			continue
		}
		before, err := countByKey(ctx, t, func(q *query) { q.add("i.log = ? and i.off = ?", d.log, d.Position.Offset) })
		if err != nil {
			return err
		}
		for a := range before {
			counts[a]--
			d.Replays = max(d.Replays, int32(a.replays))
			a.replays = int64(d.Replays)
			counts[a]++
		}
		_, err = do(ctx, t, sqlf("update incident set replays = ?, replayed_from = ?, replayed_at = ?, died_again = ? where log = ? and off = ?",
			d.Replays, d.ReplayedFrom.String(), millis(d.ReplayedAt), d.again, d.log, d.Position.Offset))
		if err != nil {
			return err
		}
	}
	return counts.write(ctx, t)
}

// trace links dead letters without replay headers to the replay that sent their records. It looks up the offset at
// which each record was consumed among the offsets that replays wrote.
func trace(ctx context.Context, t *txn, dead []*incoming) error {
	byPartition := map[deadletter.Log][]*incoming{}
	for _, d := range dead {
		if d.ReplayedFrom.IsZero() && hasPosition(d.Incident) {
			at := deadletter.Log{Cluster: d.Cluster, Topic: clean(d.Born.Topic), Partition: d.Born.Partition}
			byPartition[at] = append(byPartition[at], d)
		}
	}
	for at, some := range byPartition {
		slices.SortFunc(some, func(a, b *incoming) int { return cmp.Compare(a.Born.Offset, b.Born.Offset) })
		if err := tracePartition(ctx, t, at, some); err != nil {
			return err
		}
	}
	return nil
}

// storedRun is a range of consecutive offsets that a replay wrote, as read from the SQL table "run".
type storedRun struct {
	first, replay, log, written int64
	from                        delay.Position // the dead-letter partition that the records were replayed from
}

// tracePartition links dead letters to the replays that wrote their records. All these records must have been
// consumed from the given partition, and the slice must be sorted by the consumed offset.
func tracePartition(ctx context.Context, t *txn, at deadletter.Log, dead []*incoming) error {
	runs, err := all(ctx, t, sqlf("select r.first, r.replay, r.log, r.written, l.topic, l.partition from run r join log l on l.id = r.log"+
		" where r.topic = ? and r.partition = ? and r.first > ? and r.first <= ? and l.cluster = ? order by r.replay desc",
		at.Topic, at.Partition, dead[0].Born.Offset-deadletter.MaxRun, dead[len(dead)-1].Born.Offset, at.Cluster),
		func(row *sql.Rows) (r storedRun, err error) {
			err = row.Scan(&r.first, &r.replay, &r.log, &r.written, &r.from.Topic, &r.from.Partition)
			return r, err
		})
	if err != nil {
		return err
	}
	for _, r := range runs {
		n, _ := slices.BinarySearchFunc(dead, r.first, func(d *incoming, first int64) int { return cmp.Compare(d.Born.Offset, first) })
		if dead[n].Born.Offset-r.first >= deadletter.MaxRun {
			continue
		}
		var text []byte
		var sources []int64
		err := one(ctx, t, sqlf("select sources from run where topic = ? and partition = ? and first = ? and replay = ?", at.Topic, at.Partition, r.first, r.replay), &text)
		if err == nil {
			err = json.Unmarshal(text, &sources)
		}
		for ; err == nil && n < len(dead) && dead[n].Born.Offset-r.first < int64(len(sources)); n++ {
			err = r.link(ctx, t, dead[n], sources[dead[n].Born.Offset-r.first])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// link records that the new dead letter d is a replayed record that failed again, although d has no replay headers.
// The parameter source is the offset of the earlier dead letter, from which the record was replayed.
func (r *storedRun) link(ctx context.Context, t *txn, d *incoming, source int64) error {
	if d.again != 0 || d.log == r.log && d.Position.Offset <= source {
		return nil
	}
	s := replayItem{replay: r.replay, log: r.log, off: source}
	var key []byte
	var replays int32
	err := one(ctx, t, sqlf("select i.key, i.replays, "+wasSent+", t.again <> 0 from item t join incident i on i.log = t.log and i.off = t.off"+
		" where t.replay = ? and t.log = ? and t.off = ?", s.replay, s.log, s.off), &key, &replays, &s.sent, &s.again)
	switch {
	case errors.Is(err, deadletter.ErrUnknown):
		return nil // The earlier dead letter has expired from the store.
	case err != nil:
		return err
	case d.Key != nil && !bytes.Equal(cutKey(d.Key), key):
		// The offsets match but the keys differ, so this may be another record. Mark the replay's count of failures as uncertain.
		_, err := do(ctx, t, sqlf("update replay set unlinked = ? where id = ?", withoutPosition, r.replay))
		return err
	}
	i := d.edit()
	i.Replays = max(i.Replays, replays, replays+1) // replays+1 may overflow.
	i.ReplayedFrom = r.from
	i.ReplayedFrom.Offset = source
	i.ReplayedAt = moment(r.written)
	d.again = r.replay
	return s.countFailure(ctx, t)
}

// hasPosition reports whether an incident names the position at which its consumer read the record. A position in
// a retry topic does not count: it is only the scheduler's fallback for a consumer that gave no position.
func hasPosition(i *deadletter.Incident) bool {
	_, role := delay.Locate(i.Born.Topic)
	return i.Born.Topic != "" && i.Born.Offset >= 0 && (role == delay.RoleBusiness || role == delay.RoleDelay)
}

// noteUnlinked handles new dead letters that are linked to no replay. It flags the replays that might have sent
// their records (column replay.unlinked), because those replays' counts of repeated failures may be too low.
func noteUnlinked(ctx context.Context, t *txn, dead []*incoming) error {
	levels := map[string]int{}
	for _, d := range dead {
		topic := d.Position.Topic
		switch {
		case !d.ReplayedFrom.IsZero() && d.ReplayedFrom.Offset >= 0:
		case hasPosition(d.Incident):
			levels[topic] = max(levels[topic], withPosition)
		default:
			levels[topic] = withoutPosition
		}
	}
	for topic, level := range levels {
		_, err := do(ctx, t, sqlf("update replay set unlinked = ? where unlinked < ? and exists"+
			" (select 1 from share s join log l on l.id = s.log where s.replay = replay.id and l.topic = ?)", level, level, clean(topic)))
		if err != nil {
			return err
		}
	}
	if len(levels) == 0 {
		return nil
	}
	// The untraced dead letters may also come from any running replay, so flag those replays too. A running replay may not have
	// stored all the offsets that it wrote, and its records may fail into any dead-letter topic.
	_, err := do(ctx, t, sqlf("update replay set unlinked = ? where unlinked = 0 and state = ?", withPosition, string(deadletter.ReplayRunning)))
	return err
}
