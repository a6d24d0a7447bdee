package store

import (
	"context"
	"database/sql"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// replayScope returns the scope of a replay's filter, without the dead letters that Kafka has deleted.
func replayScope(ctx context.Context, t *txn, r *deadletter.Request) (scope, error) {
	s, err := scopeOf(ctx, t, &r.Filter)
	if err != nil || len(r.Deleted) == 0 {
		return s, err
	}
	var cases []byte
	for _, e := range r.Deleted {
		log, _, err := position(ctx, t, e.Log)
		if err != nil {
			return s, err
		}
		cases = fmt.Appendf(cases, " when %d then i.off >= %d", log, e.Below)
	}
	s.rows = append(s.rows, func(q *query) { q.add("case i.log" + string(cases) + " else true end") })
	return s, nil
}

// skippedBy is an SQL expression for the row id of the last replay that selected the incident i, if that replay skipped it.
// Otherwise it is 0.
var skippedBy = fmt.Sprintf("coalesce((select case t.state when %d then t.replay else 0 end from item t"+
	" where t.log = i.log and t.off = i.off order by t.replay desc limit 1), 0)", skipped)

// selectForReplay runs a statement on the incidents that a replay selects, and returns their number. head is the statement
// up to FROM, and run executes it and counts its rows.
//
// Request.Max takes the oldest incidents first. Skipped ones come last and take turns, so that none blocks the others.
func selectForReplay(ctx context.Context, t *txn, r *deadletter.Request, limit int32, head string, run func(*query) (int64, error)) (int64, error) {
	s, err := replayScope(ctx, t, r)
	if err != nil {
		return 0, err
	}
	candidates := func() *query {
		q := s.incidents(sqlf(head))
		if !r.Again {
			q.add(" and i.state = ?", open)
		}
		if !r.Force {
			q.add(" and i.replays < ?", limit)
		}
		return q
	}
	if r.Max <= 0 {
		return run(candidates())
	}
	// One statement for both kinds could not use the index on the time.
	n, err := run(candidates().add(" and "+skippedBy+" = 0 order by i.died, i.log, i.off limit ?", r.Max))
	if err != nil || n == r.Max {
		return n, err
	}
	more, err := run(candidates().add(" and "+skippedBy+" > 0 order by "+skippedBy+", i.died, i.log, i.off limit ?", r.Max-n))
	return n + more, err
}

// Stored implements deadletter.Store.
func (s *Store) Stored(ctx context.Context) (extents []deadletter.Extent, err error) {
	err = s.read(ctx, "look up the stored offsets", func(t *txn) error {
		extents, err = all(ctx, t, sqlf("select * from (select l.cluster, l.topic_id, l.topic, l.partition,"+
			" (select min(off) from incident where log = l.id) as lowest, l.next from log l) e where lowest is not null"),
			func(row *sql.Rows) (e deadletter.Extent, err error) {
				var topicID []byte
				err = row.Scan(&e.Log.Cluster, &topicID, &e.Log.Topic, &e.Log.Partition, &e.From, &e.Below)
				copy(e.Log.TopicID[:], topicID)
				return e, err
			})
		return err
	})
	return extents, err
}

// Select implements deadletter.Store.
func (s *Store) Select(ctx context.Context, r deadletter.Request, limit int32, most int64, visit func(*deadletter.Incident)) error {
	r.Max = min(r.Max, most)
	return s.read(ctx, "list the incidents of a replay", func(t *txn) error {
		logs, err := logsByID(ctx, t)
		if err != nil {
			return err
		}
		branches, err := branchRoutes(ctx, t)
		if err != nil {
			return err
		}
		var i deadletter.Incident
		var log, branch, died int64
		scan := func(row *sql.Rows) (_ struct{}, err error) {
			err = row.Scan(&log, &branch, &died, &i.Position.Offset, &i.Size, &i.Key, &i.Detail, &i.Born.Partition, &i.Born.Offset, &i.Replays,
				&i.Previous.Partition, &i.Previous.Offset)
			if err == nil {
				branches[branch].fill(&i, logs[log])
				i.Died = moment(died)
				visit(&i)
			}
			return struct{}{}, err
		}
		// The other tables are read beforehand, because a join would repeat their texts in every row.
		const head = "select i.log, i.branch, i.died, i.off, i.size, i.key, i.detail, i.born_partition, i.born_offset, i.replays," +
			" i.previous_partition, i.previous_offset from "
		_, err = selectForReplay(ctx, t, &r, limit, head, func(q *query) (int64, error) {
			if r.Max <= 0 {
				q.add(" limit ?", most)
			}
			rows, err := all(ctx, t, q, scan)
			return int64(len(rows)), err
		})
		return err
	})
}

func logsByID(ctx context.Context, t *txn) (map[int64]deadletter.Log, error) {
	logs := map[int64]deadletter.Log{}
	_, err := all(ctx, t, sqlf("select id, cluster, topic_id, topic, partition from log"), func(row *sql.Rows) (_ struct{}, err error) {
		var id int64
		var topicID []byte
		var log deadletter.Log
		err = row.Scan(&id, &log.Cluster, &topicID, &log.Topic, &log.Partition)
		copy(log.TopicID[:], topicID)
		logs[id] = log
		return struct{}{}, err
	})
	return logs, err
}

// branchRoute is what decides the destination and the delay of a branch's incidents.
type branchRoute struct {
	reason                      delay.Reason
	born, previous, targetGroup string
	route                       delay.Route
}

func branchRoutes(ctx context.Context, t *txn) (map[int64]branchRoute, error) {
	routes := map[int64]branchRoute{}
	q := sqlf("select b.id, c.reason, b.born, b.previous, b.target_group, coalesce(b.target, ''), b.doubt from branch b join cause c on c.id = b.cause")
	_, err := all(ctx, t, q, func(row *sql.Rows) (_ struct{}, err error) {
		var id int64
		var b branchRoute
		err = row.Scan(&id, &b.reason, &b.born, &b.previous, &b.targetGroup, &b.route.Target, &b.route.Doubt)
		routes[id] = b
		return struct{}{}, err
	})
	return routes, err
}

// fill sets the fields of an incident that its branch and its partition determine.
func (b branchRoute) fill(i *deadletter.Incident, log deadletter.Log) {
	i.Cluster = log.Cluster
	i.TopicID = log.TopicID
	i.Position.Topic = log.Topic
	i.Position.Partition = log.Partition
	i.Reason = b.reason
	i.Born.Topic = b.born
	i.Previous.Topic = b.previous
	i.TargetGroup = b.targetGroup
	i.Route = b.route
}
