package store

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/service/deadletter"
)

// maxNamedRanges keeps an error readable for a topic with many partitions.
const maxNamedRanges = 10

// behindError refuses a replay because the store has lost progress of an earlier one, as after a restore or a failover.
type behindError struct {
	replay string
	state  deadletter.ReplayState
	count  int64
	ranges []string
}

func (e behindError) Error() string {
	where := strings.Join(e.ranges[:min(len(e.ranges), maxNamedRanges)], ", ")
	if len(e.ranges) > maxNamedRanges {
		where += fmt.Sprintf(", and %d more", len(e.ranges)-maxNamedRanges)
	}
	fix := fmt.Sprintf("List them with scheduler dlq list --replay %s --state open. Resolve those that have arrived, "+
		"and replay any others with --again", e.replay)
	if e.state == deadletter.ReplayStopped {
		fix = fmt.Sprintf("Run scheduler dlq replay --resume %s, which records them and sends only the rest, or resolve them", e.replay)
	}
	return fmt.Sprintf("the incident store is behind Kafka, as after a restore or a failover: replay %s has already sent or skipped "+
		"%d of the open dead letters (%s), so they could be sent twice. %s", e.replay, e.count, where, fix)
}

func (behindError) Is(target error) bool { return target == deadletter.ErrRequest }

// CheckProgress fails if the checkpoints, by topic, show that the store has lost another replay's progress in a partition that
// this replay has yet to send from. Begin does the same with Request.Checkpoints.
func (s *Store) CheckProgress(ctx context.Context, id string, checkpoints map[string][]deadletter.Checkpoint) error {
	return s.read(ctx, "check the progress of earlier replays", func(t *txn) error {
		row, err := replayID(ctx, t, id)
		if err != nil {
			return err
		}
		return refuseBehind(ctx, t, row, checkpoints)
	})
}

// refuseBehind fails if an ended replay has open incidents between its stored progress and its checkpoint. That holds even if
// replay id has not selected them, because it would overwrite the checkpoint, the only proof that they were sent.
func refuseBehind(ctx context.Context, t *txn, id int64, checkpoints map[string][]deadletter.Checkpoint) error {
	shares, err := endedShares(ctx, t, id)
	if err != nil {
		return err
	}
	var behind behindError
	for _, s := range shares {
		if behind.count > 0 && s.name != behind.replay {
			break // Report one replay at a time.
		}
		below := s.checkpointIn(checkpoints[s.partition.Topic])
		if below <= s.done {
			continue
		}
		var count, first, last int64
		err := one(ctx, t, sqlf("select count(*), coalesce(min(t.off), 0), coalesce(max(t.off), 0) from item t"+
			" where t.replay = ? and t.log = ? and t.off >= ? and t.off < ? and t.state = ?"+
			" and (select i.state from incident i where i.log = t.log and i.off = t.off) = ?",
			s.replay, s.log, s.done, below, taken, open), &count, &first, &last)
		if err != nil {
			return err
		}
		if count > 0 {
			behind.replay = s.name
			behind.state = s.state
			behind.count += count
			behind.ranges = append(behind.ranges, fmt.Sprintf("%s/%d offsets %d to %d", s.partition.Topic, s.partition.Partition, first, last))
		}
	}
	if behind.count > 0 {
		return behind
	}
	return nil
}

// endedShare is a partition in which the store lists dead letters of a stopped or done replay as unsent.
type endedShare struct {
	replay, log, done int64
	name              string
	state             deadletter.ReplayState
	partition         deadletter.Log
}

// endedShares returns those in the partitions that replay id has yet to send from, ordered by replay.
func endedShares(ctx context.Context, t *txn, id int64) ([]endedShare, error) {
	q := sqlf("select s.replay, s.log, s.done, r.name, r.state, l.topic, l.partition, l.topic_id"+
		" from share s join replay r on r.id = s.replay join log l on l.id = s.log"+
		" where s.waiting > 0 and r.state <> ? and s.log in (select log from share where replay = ? and waiting > 0)"+
		" order by s.replay, l.topic, l.partition", string(deadletter.ReplayRunning), id)
	return all(ctx, t, q, func(row *sql.Rows) (s endedShare, err error) {
		var topicID []byte
		err = row.Scan(&s.replay, &s.log, &s.done, &s.name, &s.state, &s.partition.Topic, &s.partition.Partition, &topicID)
		copy(s.partition.TopicID[:], topicID)
		return s, err
	})
}

// checkpointIn returns the offset below which the share's checkpoint, among those of its topic, says that records may be sent, or 0.
func (s *endedShare) checkpointIn(checkpoints []deadletter.Checkpoint) int64 {
	i := slices.IndexFunc(checkpoints, func(m deadletter.Checkpoint) bool {
		inPartition := m.Partition == s.partition.Partition && m.TopicID.Matches(s.partition.TopicID)
		return inPartition && m.Replay == s.name
	})
	if i < 0 {
		return 0
	}
	return max(checkpoints[i].Below, checkpoints[i].Until)
}
