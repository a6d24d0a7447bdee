package scheduler

import "context"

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
	answer := make(chan []int64, 1)
	lookUp := func(p *partition) {
		offsets := make([]int64, len(names))
		for i, n := range names {
			offsets[i] = p.store.Holder(n.Key, n.Name)
		}
		answer <- offsets
	}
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
