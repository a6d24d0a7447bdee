package exactlyonce

import (
	"context"
	"slices"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
)

// overtaking is an empty transaction that repeats a stored commit while other transactions write their records.
type overtaking struct {
	call
	done chan struct{} // closed when its outcome is known, or the session is lost
}

// Overtake implements group.Overtaker. A partition's offset is never in two open transactions: Overtake refuses a partition whose
// offset was sent, and reserveOffsets waits for the empty transaction.
func (s *session) Overtake(commit kafkaio.Commit) bool {
	pool := s.producer.client.Current()
	o := &overtaking{call: call{Call: produce.Call{Commit: commit}}, done: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.member.FastFailover: // Transactions then send their offsets first.
		return false
	case s.ended, s.member.Lost(), pool == nil:
		return false
	case s.writing == 0, s.overtaking != nil, s.reserved[o.partition()]:
		return false
	}
	s.overtaking = o
	s.wg.Go(func() {
		o.Done(s.commitAlone(pool, &o.call))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.overtaking = nil
		close(o.done)
		wait.Signal(s.wake)
	})
	return true
}

// commitAlone makes one attempt to commit a call in a transaction of its own.
func (s *session) commitAlone(pool *produce.Pool, c *call) error {
	ctx, cancel := wait.WithTimeout(s.ctx, s.member.Budget)
	defer cancel()
	txn, err := pool.Begin(ctx, s.member.Group)
	if err == nil {
		err = s.commit(txn, []*call{c})
	}
	switch {
	case err == nil:
		return nil
	case c.Failed():
		return s.failure(c, map[topicKey]bool{})
	case s.member.Lost():
		return kafkaio.ErrFenced
	}
	return unavailable(err)
}

// reserveOffsets returns nil once no older commit can follow the calls' offsets. settle ends the reservation.
func (s *session) reserveOffsets(ctx context.Context, calls []*call) error {
	s.mu.Lock()
	for _, c := range calls {
		s.reserved[c.partition()] = true
	}
	o := s.overtaking
	s.mu.Unlock()
	if o != nil && slices.ContainsFunc(calls, func(c *call) bool { return c.partition() == o.partition() }) {
		select {
		case <-o.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if s.member.Lost() { // The empty transaction may be in doubt.
		return kafkaio.ErrFenced
	}
	return nil
}
