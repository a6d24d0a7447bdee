package pending

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// stableTimeout is how long Holders waits for open transactions to end. Most take less than a second.
const stableTimeout = 10 * time.Second

// Holders lists a topic's pending records that have one delay-name. A cancel or replacement with that name and a given key would
// remove each of them, if it were written to that record's partition.
type Holders struct {
	Own    []Holder // the records with the given key, sorted by partition
	Others []Holder // the records with another key, sorted by partition
	// Hidden is the first position that could not be read because a transaction is open. It is zero if everything was read.
	Hidden delay.Position
}

// Holder is a pending record that has the delay-name that was searched for.
type Holder struct {
	Position delay.Position
	// SafeUntil is the local time until which no scheduler can send the record. It is zero if the due time is unknown.
	SafeUntil time.Time
}

// Holders finds the pending records with a delay-name. It reads every partition of the topic, because their producer may
// have used any partitioner. It needs only the Read ACL on the topic, which need not be a configured source. A record counts
// as pending if it is unknown whether it was sent.
func (s *Service) Holders(ctx context.Context, topic string, key, name []byte, onRead OnRead) (*Holders, error) {
	snap, hidden, err := s.stableSnapshot(ctx, topic)
	if err != nil {
		return nil, err
	}
	h := &Holders{Hidden: hidden}
	var mu sync.Mutex // guards h
	err = s.withLog(func(log Log) error {
		return runAll(ctx, log, snap.finders(&Filter{Name: name}), s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
			hit, err := fd.hitByCancel(ctx, key, name)
			if err != nil {
				return err
			}
			return fd.p.fetch(ctx, log, slices.Sorted(maps.Keys(hit)), func(rec *delay.Record) bool {
				holder := Holder{Position: fd.p.position(rec.Offset)}
				if e := hit[rec.Offset]; !e.is(refused | otherRules) {
					holder.SafeUntil = time.UnixMilli(e.due).Add(-s.config.Clock.MaxSkew)
				}
				mu.Lock()
				defer mu.Unlock()
				if bytes.Equal(rec.Key, key) {
					h.Own = append(h.Own, holder)
				} else {
					h.Others = append(h.Others, holder)
				}
				return true
			})
		})
	})
	if err != nil {
		return nil, err
	}
	for _, list := range [][]Holder{h.Own, h.Others} {
		slices.SortFunc(list, func(a, b Holder) int { return int(a.Position.Partition - b.Position.Partition) })
	}
	return h, nil
}

// hitByCancel returns the pending records, by offset, that a cancel with this key and name would cancel if it were
// appended now.
func (s *finder) hitByCancel(ctx context.Context, key, name []byte) (map[int64]entry, error) {
	cancel := &delay.Record{
		Topic: s.p.topic, Partition: s.p.number, Offset: s.p.end,
		Key: key, Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: name}},
	}
	hit := map[int64]entry{}
	err := s.run(ctx, func(w *matchSet) error {
		w.apply(cancel, s.p.effectOf(cancel))
		for _, e := range w.entries {
			if e.is(ended) {
				hit[e.offset] = e
			}
		}
		return nil
	})
	return hit, err
}

// stableSnapshot reads the commits and log bounds of a topic's partitions, after waiting for open transactions to end. If
// one stays open, hidden is the first position that it keeps from being read.
func (s *Service) stableSnapshot(ctx context.Context, topic string) (_ *snapshot, hidden delay.Position, _ error) {
	states, err := s.admin.DescribeTopics(ctx, topic)
	if err != nil {
		return nil, hidden, err
	}
	if err := states[topic].Err; err != nil {
		return nil, hidden, fmt.Errorf("topic %s: %w", topic, err)
	}
	// Ignore the error: the caller may be a producer without access to the group. Without commits, the whole log is read.
	committed, _ := s.admin.LastCommitted(ctx, s.config.Group.ID, topic)
	bounds, hidden, err := s.stableBounds(ctx, topic, stableTimeout)
	if err != nil {
		return nil, hidden, err
	}
	snap := &snapshot{}
	source := s.sources.Of(topic)
	source.Candidate = false
	for _, n := range slices.Sorted(maps.Keys(bounds)) {
		commit, found := committed[topic][n]
		if !found {
			commit.Offset = -1
		}
		snap.partitions = append(snap.partitions, NewPartition(source, kafkaadmin.TopicInfo{Name: topic, ID: states[topic].ID}, n, bounds[n], commit, wall.Now()))
	}
	s.loader.loadProgress(ctx, snap.partitions) // A held record has its name like any other.
	for _, p := range snap.partitions {
		if p.hasOtherRules() && p.predicted { // Ignore the commit: it identifies sent records by due time, and our configuration computes other due times.
			p.use(nil)
		}
	}
	return snap, hidden, nil
}

// stableBounds waits until the transactions that are open now have ended, because they hide every later record of their partition.
func (s *Service) stableBounds(ctx context.Context, topic string, timeout time.Duration) (bounds map[int32]kafkaadmin.Bounds, hidden delay.Position, err error) {
	if bounds, err = s.admin.Bounds(ctx, topic); err != nil {
		return nil, hidden, err
	}
	first := bounds
	for deadline := time.Now().Add(timeout); ; {
		hidden = delay.Position{}
		for n, b := range first {
			if stable := bounds[n].Stable; stable < b.End {
				hidden = delay.Position{Topic: topic, Partition: n, Offset: stable}
			}
		}
		if hidden.IsZero() || time.Now().After(deadline) || !wait.Sleep(ctx, lastPoll) {
			return bounds, hidden, context.Cause(ctx)
		}
		if bounds, err = s.admin.Bounds(ctx, topic); err != nil {
			return nil, hidden, err
		}
	}
}
