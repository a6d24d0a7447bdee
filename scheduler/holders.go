package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"delay-scheduler/delay"
)

var errNoAppender = errors.New("the scheduler has no Appender")

// KeyedName is a record's key and its delay-name.
type KeyedName struct{ Key, Name []byte }

// Holders finds pending records by key and delay-name in an assigned partition. For each name it returns the record's offset, or
// -1. Only a short hash of each key is kept, so the caller must read the record to confirm the match. The result is nil if the
// partition is not assigned or ctx ends first. The caller must not change names afterwards.
func (s *Scheduler) Holders(ctx context.Context, topic string, partitionNumber int32, names []KeyedName) []int64 {
	p := s.loop(topicPartition{topic, partitionNumber})
	if p == nil {
		return nil
	}
	return p.findOffsets(ctx, func(p *partition) []int64 {
		offsets := make([]int64, len(names))
		for i, n := range names {
			offsets[i] = p.store.Holder(n.Key, n.Name)
		}
		return offsets
	})
}

// CancelHolders cancels pending named records of an assigned partition by position. holders has their names by offset. A record that
// no longer has its name is left out. The others are not sent before the loop has read the control record, but one that is copied
// meanwhile stays pending at its new offset. change is the control record's delay-change header. The caller
// must not change holders afterwards.
func (s *Scheduler) CancelHolders(ctx context.Context, topic string, partitionNumber int32, holders map[int64]KeyedName, change []byte) error {
	if s.parts.Appender == nil {
		return errNoAppender
	}
	p := s.loop(topicPartition{topic, partitionNumber})
	if p == nil {
		return nil
	}
	defer p.do(func(p *partition) { p.barrier.repairWritten() })
	offsets := p.findOffsets(ctx, func(p *partition) []int64 {
		held := slices.DeleteFunc(slices.Sorted(maps.Keys(holders)), func(at int64) bool {
			return p.store.Holder(holders[at].Key, holders[at].Name) != at
		})
		p.barrier.beginRepair(p.store, held)
		return held
	})
	if len(offsets) == 0 {
		return context.Cause(ctx)
	}
	var controls []delay.Outgoing
	for some := range slices.Chunk(offsets, delay.MaxControlOffsets) {
		control := delay.Control{Topic: topic, TopicID: p.claim.TopicID.String(), Partition: partitionNumber, Offsets: some}
		controls = append(controls, control.Record().WithChanges(change))
	}
	if _, err := s.parts.Appender.Append(ctx, topic, partitionNumber, controls); err != nil {
		return fmt.Errorf("cancel %d records by position: %w", len(offsets), err)
	}
	return nil
}

// findOffsets runs find on the loop's goroutine. It returns nil if the loop or ctx ends first.
func (p *partition) findOffsets(ctx context.Context, find func(*partition) []int64) []int64 {
	answer := make(chan []int64, 1)
	lookUp := func(p *partition) { answer <- find(p) }
	for commands := p.commands; ; commands = nil {
		select {
		case commands <- lookUp:
		case offsets := <-answer:
			return offsets
		case <-p.quit:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}
