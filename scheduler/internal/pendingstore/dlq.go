package pendingstore

import (
	"time"

	"delay-scheduler/bucket"
)

const (
	dlqBackoff  = 10 * time.Second // wait before the next try, after a record could not be dead-lettered
	dlqInterval = time.Second      // wait between batches of dead letters while none fails
	dlqMaxBatch = 512
	dlqBytes    = 24 // the size of a dlqKey
)

// dlqQueue holds records that can be neither delivered nor dead-lettered: their target rejects them permanently, the DLQ is
// unavailable, and the forwarder cannot queue more. Their payloads are dropped to save memory. From time to time the records are
// refetched, in growing batches, and offered to their target again.
type dlqQueue struct {
	keys    []dlqKey
	retryAt time.Duration // boot time
	batch   int
}

type dlqKey struct {
	tie

	offset int64
}

func (q *dlqQueue) bytes() int64 { return int64(cap(q.keys)) * dlqBytes }

func (q *dlqQueue) add(e bucket.Entry, boot time.Duration) {
	q.keys = append(q.keys, dlqKey{tie{e.Due, e.Lane}, e.Offset})
	q.retryAt = boot + dlqBackoff
	q.batch = 1
}

// RetryRejected refetches the next batch of records that await the DLQ, once their backoff has passed.
func (s *Store) RetryRejected() {
	q := &s.awaitingDLQ
	b := &s.due
	if len(q.keys) == 0 || b.boot < q.retryAt || s.Refetching() > b.maxUnordered()/2 {
		return
	}
	n := min(len(q.keys), q.batch, int(max(s.mem.capacity(), 1)))
	s.mem.chargeEntries(n)
	for _, k := range q.keys[:n] {
		l := s.Lane(k.lane)
		l.due++
		b.refetching.addTo(k.tie, l, k.entry(k.offset), false) // It was overtaken already, and must not block a strict lane.
	}
	q.keys = dropFirst(q.keys, n)
	q.retryAt = b.boot + dlqInterval
	q.batch = min(2*q.batch, s.cfg.Scale.Of(dlqMaxBatch))
}
