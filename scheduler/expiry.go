package scheduler

import (
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// dlqTimeout is how long expired records may block their target's queue while the DLQ accepts nothing.
const dlqTimeout = time.Second

// cutAtExpiry returns the longest prefix of batch whose records are all expired or all unexpired. Expiry is checked only here,
// before a send, so a record does not expire while its send is unanswered.
func (s *sender) cutAtExpiry(store *pendingstore.Store, l *pendingstore.Lane, batch []bucket.Entry, now int64) (_ []bucket.Entry, expired bool) {
	rules := s.source.Rules
	mayExpire := rules.MaxLateness != 0 || store.HasExpiry()
	if l.DLQ || !mayExpire {
		return batch, false
	}
	for i := range batch {
		past := now > rules.Deadline(batch[i].Due, batch[i].Message.Expires())
		if i > 0 && past != expired {
			return batch[:i], expired
		}
		expired = past
	}
	return batch, expired
}

// offerExpired sends expired records to the DLQ. They stay in their target's lane until they are acknowledged.
func (s *sender) offerExpired(store *pendingstore.Store, l *pendingstore.Lane, batch []bucket.Entry, boot time.Duration) (accepted int) {
	for i := range batch {
		if e := &batch[i]; !e.Message.Refused() {
			store.SetMessage(e, e.Message.Expired(s.source.Rules, e.Due))
		}
	}
	if n := s.port.SendDeadLetters(batch); n > 0 {
		s.dlqRefusedAt = never
		return n
	}
	s.dlqRefusedAt = min(s.dlqRefusedAt, boot)
	if boot-s.dlqRefusedAt < dlqTimeout {
		return 0
	}
	// The DLQ is unavailable, and the expired records block their target's queue. Pass them to Port.Send, which does not deliver
	// them to the target but keeps them until the DLQ recovers.
	return s.port.Send(l.Target, batch)
}
