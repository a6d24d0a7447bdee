package store

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// These are the stored states of a dead letter that a replay has selected (column item.state). Sending does not update every
// row: a "taken" row counts as sent once the replay's progress (column share.done) passes its offset.
const (
	taken   = 0
	skipped = 1
	written = 2 // sent in a batch that was not completed
)

// wasSent is an SQL condition on the table "item", aliased as t.
var wasSent = fmt.Sprintf("(t.state = %d or t.state = %d and t.off < %s)", written, taken, done)

// replayItem is a dead letter that a replay has sent or is still sending. A record that is still being sent is included because
// it can fail again before the replay has recorded it as sent.
type replayItem struct {
	replay, log, off int64
	began            int64
	sent, again      bool
}

// link handles new dead letters that have a replayed-from header. It finds the replay that sent each record, and
// adds the record to that replay's count of repeated failures.
func link(ctx context.Context, t *txn, dead []*incoming) error {
	type place struct {
		cluster, topic string
		partition      int32
	}
	byPlace := make(map[place][]*incoming)
	for _, d := range dead {
		if from := d.ReplayedFrom; from.Topic != "" && from.Offset >= 0 {
			at := place{d.Cluster, clean(from.Topic), from.Partition}
			byPlace[at] = append(byPlace[at], d)
		}
	}
	for at, back := range byPlace {
		logs, err := all(ctx, t, sqlf("select id from log where topic = ? and partition = ? and cluster = ?", at.topic, at.partition, at.cluster), number)
		if err != nil {
			return err
		}
		for some := range slices.Chunk(back, 1000) {
			if err := linkSome(ctx, t, logs, some); err != nil {
				return err
			}
		}
	}
	return nil
}

func linkSome(ctx context.Context, t *txn, logs []int64, back []*incoming) error {
	offsets := make([]int64, len(back))
	for i, d := range back {
		offsets[i] = d.ReplayedFrom.Offset
	}
	byOffset, err := replayItems(ctx, t, logs, offsets)
	if err != nil {
		return err
	}
	for _, d := range back {
		s := latest(byOffset[d.ReplayedFrom.Offset], d.ReplayedAt)
		if s == nil {
			continue
		}
		d.again = s.replay
		if err := s.countFailure(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// replayItems returns, by offset, the replays that have sent or are sending the given dead letters, oldest first.
func replayItems(ctx context.Context, t *txn, logs, offsets []int64) (map[int64][]*replayItem, error) {
	items, err := all(ctx, t, sqlf("select t.replay, t.log, t.off, r.began, case when "+wasSent+" then 1 else 0 end, t.again"+
		" from item t join replay r on r.id = t.replay"+
		" where t.log in "+ids(logs)+" and t.off in "+ids(offsets)+" and ("+wasSent+" or t.state = ? and r.state = ?) order by t.replay",
		taken, string(deadletter.ReplayRunning)),
		func(row *sql.Rows) (s *replayItem, err error) {
			s = new(replayItem)
			var sent, again int
			err = row.Scan(&s.replay, &s.log, &s.off, &s.began, &sent, &again)
			s.sent = sent != 0
			s.again = again != 0
			return s, err
		})
	if err != nil {
		return nil, err
	}
	byOffset := make(map[int64][]*replayItem)
	for _, s := range items {
		byOffset[s.off] = append(byOffset[s.off], s)
	}
	return byOffset, nil
}

// latest returns the replay that sent a record which has now failed again. If the record was
// replayed several times, that is the last replay that began no later than replayedAt.
func latest(items []*replayItem, replayedAt time.Time) *replayItem {
	for _, s := range slices.Backward(items) {
		if replayedAt.IsZero() || s.began <= millis(replayedAt) {
			return s
		}
	}
	return nil
}

// countFailure counts a replayed record that was dead-lettered again. It counts the record only once, although
// several consumer groups may fail on it.
func (s *replayItem) countFailure(ctx context.Context, t *txn) error {
	if s.again {
		return nil
	}
	s.again = true
	if _, err := do(ctx, t, sqlf("update item set again = 1 where replay = ? and log = ? and off = ?", s.replay, s.log, s.off)); err != nil {
		return err
	}
	if !s.sent {
		return nil // The replay has not marked the record as sent yet. Store.Sent will count the failure when it does.
	}
	_, err := do(ctx, t, sqlf("update replay set died_again = died_again + 1 where id = ?", s.replay))
	return err
}

// logsAt returns the row ids of a position's partition, newest first. There are several if the topic was
// deleted and recreated.
func logsAt(ctx context.Context, t *txn, p delay.Position) ([]int64, error) {
	return all(ctx, t, sqlf("select id from log where topic = ? and partition = ? order by id desc", p.Topic, p.Partition), number)
}
