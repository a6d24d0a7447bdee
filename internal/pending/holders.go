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
	"delay-scheduler/kafka"
)

// stableTimeout is how long Holders waits for open transactions to end. Most take less than a second.
const stableTimeout = 10 * time.Second

// Holders are the pending records that a cancel or replacement with a given key and name would end, if it were written to their partition.
type Holders struct {
	Own    []Holder // the records with that key, by partition
	Others []Holder // the records with another key, by partition
	// Hidden is the first offset that an open transaction kept from being read, or zero.
	Hidden delay.Position
}

// Holder is a pending record with a name.
type Holder struct {
	Position delay.Position
	// SafeUntil is the local time until which no scheduler can send the record. It is zero if the due time is unknown.
	SafeUntil time.Time
	// ScopeAssumed says that no commit confirms that names are scoped to the partition. If they are scoped to keys,
	// the records that this one seems to have replaced are still pending.
	ScopeAssumed bool
}

// Holders reads every partition of a topic, because no partitioner tells where another producer has put a key. It needs only the Read ACL
// on the topic, which need not be a configured source. If it cannot tell whether a record was sent, it takes the record as pending.
func (s *Service) Holders(ctx context.Context, topic string, key, name []byte, onProgress Progress) (*Holders, error) {
	snap, hidden, err := s.stableSnapshot(ctx, topic)
	if err != nil {
		return nil, err
	}
	h := &Holders{Hidden: hidden}
	var mu sync.Mutex // guards h
	err = s.withLog(func(log Log) error {
		return runAll(ctx, log, snap.scans(&Filter{Name: name}), s.capacity, s.parallel, onProgress, func(ctx context.Context, sc *scan) error {
			hit, err := sc.hitByCancel(ctx, key, name)
			if err != nil {
				return err
			}
			return sc.p.fetch(ctx, log, slices.Sorted(maps.Keys(hit)), func(rec *delay.Record) bool {
				holder := Holder{Position: sc.p.position(rec.Offset), ScopeAssumed: sc.p.commit.Offset < 0 && !sc.p.source.NamesPerKey}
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

// hitByCancel returns the pending records, by offset, that a cancel would end if it were the partition's next record.
func (s *scan) hitByCancel(ctx context.Context, key, name []byte) (map[int64]entry, error) {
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

// stableSnapshot returns a topic's partitions, and the first offset that was written before the call and still cannot be read.
func (s *Service) stableSnapshot(ctx context.Context, topic string) (_ *snapshot, hidden delay.Position, _ error) {
	states, err := s.admin.DescribeTopics(ctx, topic)
	if err != nil {
		return nil, hidden, err
	}
	if err := states[topic].Err; err != nil {
		return nil, hidden, fmt.Errorf("topic %s: %w", topic, err)
	}
	// Ignore the error: a producer need not have access to the group. The whole log is then read.
	committed, _ := s.admin.LastCommitted(ctx, s.config.Group.ID, topic)
	bounds, hidden, err := s.stableBounds(ctx, topic, stableTimeout)
	if err != nil {
		return nil, hidden, err
	}
	snap, source := &snapshot{}, s.sources.Of(topic)
	source.Candidate = false
	for _, n := range slices.Sorted(maps.Keys(bounds)) {
		commit, found := committed[topic][n]
		if !found {
			commit.Offset = -1
		}
		snap.partitions = append(snap.partitions, NewPartition(source, kafka.TopicInfo{Name: topic, ID: states[topic].ID}, n, bounds[n], commit, time.Now()))
	}
	s.loader.Load(ctx, snap.partitions)
	for _, p := range snap.partitions {
		if p.hasOtherRules() && !p.set.IsExact() { // With our due times, the prediction may call a pending record sent.
			p.use(nil)
		}
	}
	return snap, hidden, nil
}

// stableBounds waits until the transactions that are open now have ended, because they hide every later record of their partition.
func (s *Service) stableBounds(ctx context.Context, topic string, timeout time.Duration) (bounds map[int32]kafka.Bounds, hidden delay.Position, err error) {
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
