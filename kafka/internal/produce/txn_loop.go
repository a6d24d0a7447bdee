package produce

import (
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// loopTxn is the loop's transaction state. The Transactor drives it with beginTxn, handleAdded and
// discardTxn.
type loopTxn struct {
	id     string
	number uint64 // of the current transaction
	// wanted are the partitions with something to send that are not in the transaction.
	wanted []*partitionState
	add    chan []*partitionState // to the Transactor; capacity 1
}

func newLoopTxn(id string) *loopTxn {
	return &loopTxn{id: id, add: make(chan []*partitionState, 1)}
}

// beginTxn expects no pending records. A new identity restarts all sequences at 0.
func (l *eventLoop) beginTxn(id identity, topics map[string][]delay.Outgoing) {
	x := l.transaction
	x.number++
	x.wanted = nil
	select {
	case <-x.add: // left over from the previous transaction
	default:
	}
	renewed := id.generation != l.identity.generation
	l.identity = id
	for _, t := range l.topics {
		for _, p := range t.parts {
			p.ready = false // it must be added to this transaction first
			if renewed {
				p.id, p.next, p.established = identity{}, 0, false
			}
		}
	}
	for topic := range topics {
		l.resumeTopic(topic, time.Now())
	}
}

func (x *loopTxn) want(p *partitionState) {
	if p.wantedIn != x.number {
		p.wantedIn = x.number
		x.wanted = append(x.wanted, p)
	}
}

// flush passes the wanted partitions to the Transactor without blocking.
func (x *loopTxn) flush() {
	if len(x.wanted) == 0 {
		return
	}
	select {
	case x.add <- x.wanted:
		x.wanted = nil
	default:
	}
}

// handleAdded applies an AddPartitionsToTxn response.
func (l *eventLoop) handleAdded(parts []*partitionState, codes map[connection.TopicPartition]sarama.KError, now time.Time) {
	for _, p := range parts {
		switch code, answered := codes[connection.TopicPartition{Topic: p.topic.name, Partition: p.index}]; {
		case answered && code == sarama.ErrNoError:
			p.addedIn = l.transaction.number
			l.schedule(p, now)
		case code == sarama.ErrTopicAuthorizationFailed:
			l.failAll(p, partitionError(p, forward.NotAuthorized, code), now)
		default:
			// The topic is unknown, or another partition failed the request. The next scan retries, unless the
			// metadata shows that the topic is missing.
			p.wantedIn = 0
			l.refreshMetadata(p.topic, now)
		}
	}
}

// discardTxn fails all pending records before an abort. It closes connections with requests in flight,
// because a late write leaves a hanging transaction on brokers before 3.6.
func (l *eventLoop) discardTxn(time.Time) {
	for _, n := range l.nodes {
		for _, c := range n.conns() {
			if len(c.sent) > 0 {
				l.closeConn(c)
			}
		}
	}
	gone := &forward.Error{Class: forward.Transient, Err: errAborted}
	for _, t := range l.topics {
		l.failUnassigned(t, gone)
		for _, p := range t.parts {
			for b := p.pop(); b != nil; b = p.pop() {
				l.complete(b, gone, false)
			}
			delete(l.blocked, p)
			p.ready, p.established, p.deferred, p.failure = false, false, nil, failure{}
		}
	}
}
