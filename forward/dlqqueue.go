package forward

import (
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// dlqQueue holds the records that wait to be sent to one dead-letter topic. Their payloads must stay in
// memory, so the queue is bounded; a record that does not fit gets the outcome delay.AwaitingDLQ. Queued
// records do not count against Options.MaxInFlight, so a failing dead-letter topic delays no other records.
// Port.InFlight counts them until the topic acknowledges them or Port.Withdraw is called.
type dlqQueue struct {
	records []queuedLetter
	bytes   int64
}

type queuedLetter struct {
	*delivery
	notBefore time.Duration
}

func (k *queuedLetter) maySend(at time.Duration) bool { return at >= k.notBefore && k.port.leased(at) }

// failingDLQDivisor limits the queue of a failing dead-letter topic to Options.MaxInFlight /
// failingDLQDivisor. A healthy topic's queue may take all of MaxInFlight.
const failingDLQDivisor = 4

// dlqQueues holds a dlqQueue for each dead-letter topic that has waiting records. Forwarder.mu
// protects it.
type dlqQueues struct {
	limit       int64                // the most bytes in one queue
	byTopic     map[string]*dlqQueue // a queue is removed when it becomes empty
	maintenance wakeup
}

func (q *dlqQueues) count(topic string) int {
	if w := q.byTopic[topic]; w != nil {
		return len(w.records)
	}
	return 0
}

// fits reports whether a port may queue another dead letter. A port that has none queued may add one even if the queue is full.
// Without that record's ack, its source partition would never learn that the dead-letter topic works again.
func (q *dlqQueues) fits(p *Port, e *bucket.Entry, failing bool) bool {
	w := q.byTopic[p.dlqTopic]
	if w == nil || p.queuedLetters.Load() == 0 {
		return true
	}
	most := q.limit
	if failing {
		most /= failingDLQDivisor
	}
	return w.bytes+queuedSize(e) <= most
}

// add queues a record for its dead-letter topic, to be sent no earlier than notBefore. If the queue is full or
// Port.Withdraw has stopped the port, add hands the record back to its source partition instead.
func (q *dlqQueues) add(s *delivery, refusal *delay.Refusal, notBefore time.Duration, failing bool) {
	p := s.port
	if p.state != portSending {
		p.end(s, delay.Returned)
		return
	}
	if !q.fits(p, &s.entry, failing) {
		p.end(s, delay.AwaitingDLQ)
		return
	}
	// Use a new delivery struct for the dead letter, because each one accepts only a single ack.
	next := &delivery{port: p, queued: true, pointer: s.pointer, refusal: refusal}
	p.mu.Lock()
	ended := s.state.hasOutcome()
	if !ended {
		next.entry = s.entry
		p.deliveries.unlink(s)
		p.deliveries.link(next)
	}
	p.mu.Unlock()
	if ended {
		return
	}
	w := q.byTopic[p.dlqTopic]
	if w == nil {
		w = &dlqQueue{}
		q.byTopic[p.dlqTopic] = w
	}
	w.records = append(w.records, queuedLetter{delivery: next, notBefore: notBefore})
	w.bytes += queuedSize(&next.entry)
	p.queuedLetters.Add(1)
	q.maintenance.signal()
}

func (q *dlqQueues) removePort(p *Port) []*delivery {
	var taken []*delivery
	w := q.byTopic[p.dlqTopic]
	if w == nil {
		return nil
	}
	w.records = slices.DeleteFunc(w.records, func(k queuedLetter) bool {
		if k.port == p {
			taken = append(taken, k.delivery)
			w.bytes -= queuedSize(&k.entry)
		}
		return k.port == p
	})
	p.queuedLetters.Add(-int64(len(taken)))
	if len(w.records) == 0 {
		delete(q.byTopic, p.dlqTopic)
	}
	return taken
}

// sendable returns up to 512 of a topic's queued dead letters that may be sent now, and their sizes.
func (q *dlqQueues) sendable(topic string, at time.Duration) (records []*delivery, sizes []int64) {
	w := q.byTopic[topic]
	if w == nil {
		return nil, nil
	}
	for i := range w.records {
		k := &w.records[i]
		if len(records) == chunk || !k.maySend(at) {
			continue
		}
		records = append(records, k.delivery)
		sizes = append(sizes, k.size())
	}
	return records, sizes
}

// remove dequeues dead letters that are about to be sent. The caller must first set the lane field of each
// record, because remove deletes the queue entries in which that field is set.
func (q *dlqQueues) remove(topic string, records []*delivery) {
	w := q.byTopic[topic]
	for _, s := range records {
		s.port.queuedLetters.Add(-1)
		w.bytes -= queuedSize(&s.entry)
	}
	w.records = slices.DeleteFunc(w.records, func(k queuedLetter) bool { return k.lane != nil })
	if len(w.records) == 0 {
		delete(q.byTopic, topic)
	}
}
