package forward

import (
	"time"

	"delay-scheduler/delay"
)

// queueDeadLetter queues a record for its port's dead-letter topic. Called with mu held.
func (f *Forwarder) queueDeadLetter(s *delivery, refusal *delay.Refusal, notBefore time.Duration) {
	f.dlq.add(s, refusal, notBefore, f.lanes.parked(s.port.dlqTopic))
}

// sendDeadLetters produces the queued dead letters that may be sent now. Only the maintenance goroutine calls it.
func (f *Forwarder) sendDeadLetters() {
	f.dlqSending.Lock()
	defer f.dlqSending.Unlock()
	for _, topic := range f.waitingTopics() {
		for f.sendDeadLetterChunk(topic) {
		}
	}
}

func (f *Forwarder) waitingTopics() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	topics := make([]string, 0, len(f.dlq.byTopic))
	for t := range f.dlq.byTopic {
		topics = append(topics, t)
	}
	return topics
}

// sendDeadLetterChunk produces up to 512 of a topic's queued dead letters, and reports whether there may be more.
func (f *Forwarder) sendDeadLetterChunk(topic string) bool {
	records, r := f.reserveQueued(topic, f.boot())
	if len(records) == 0 {
		return false
	}
	defer r.submitting.Add(-1)
	b := builder{now: f.now().UnixMilli()}
	for _, s := range records {
		b.add(s)
	}
	if !r.batched() {
		r.producer.Produce(topic, b.out)
		return true
	}
	for i, s := range records {
		s.port.addToBatch(b.out[i : i+1])
	}
	return true
}

// reserveQueued reserves in-flight capacity for a topic's queued dead letters, and dequeues those that fit. The caller must hold
// f.dlqSending until it has produced them, so that a concurrent Port.Withdraw waits for that.
func (f *Forwarder) reserveQueued(topic string, at time.Duration) ([]*delivery, reservation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	records, sizes := f.dlq.sendable(topic, at)
	if len(records) == 0 {
		return nil, reservation{}
	}
	l := f.lane(topic, nil, at)
	if l == nil {
		return nil, reservation{} // The dead-letter topic cannot get a lane now; the maintenance goroutine retries later.
	}
	l.isDLQ = true
	r := f.reserveIn(l, nil, sizes, at)
	records = records[:r.n]
	for i, s := range records {
		r.assign(s, sizes[i])
		if r.batched() {
			l.batched.add(s.port, s.bytes)
		}
	}
	f.dlq.remove(topic, records)
	if r.batched() {
		f.admission.serve(l, at)
	}
	return records, r
}
