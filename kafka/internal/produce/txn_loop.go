package produce

import (
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// loopTxn is what the loop of a transactional producer knows of transactions.
// A Transactor makes them; to the loop they are three events. begin lets records be written
// to partitions that are enlisted, and discard ends what is not over when the transaction
// is to be aborted. Batches, windows, resends and refusals are as without; only what
// another identity would put right there cannot be put right inside a transaction.
type loopTxn struct {
	id     string
	number uint64 // of the present one
	// wanted are the partitions with something to send that are not in the transaction.
	wanted []*partitionState
	add    chan []*partitionState // to the Transactor; capacity 1
}

func newLoopTxn(id string) *loopTxn {
	return &loopTxn{id: id, add: make(chan []*partitionState, 1)}
}

// beginTxn starts a transaction. Nothing of the one before is left. Under a new identity all
// partitions count from 0.
func (l *eventLoop) beginTxn(id identity, topics map[string][]delay.Outgoing) {
	x := l.transaction
	x.number++
	x.wanted = nil
	select {
	case <-x.add: // The one before had ended before it was asked for.
	default:
	}
	renewed := id.generation != l.identity.generation
	l.identity = id
	for _, t := range l.topics {
		for _, p := range t.parts {
			p.ready = false // It was let through for the one before.
			if renewed {
				p.id, p.next, p.established = identity{}, 0, false
			}
		}
	}
	for topic := range topics {
		l.resumeTopic(topic, time.Now())
	}
}

// want notes a partition that has to be enlisted.
func (x *loopTxn) want(p *partitionState) {
	if p.wantedIn != x.number {
		p.wantedIn = x.number
		x.wanted = append(x.wanted, p)
	}
}

// flush hands over what is wanted, if the Transactor has taken what was wanted before.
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

// handleAdded takes the coordinator's answer about partitions of the present transaction.
func (l *eventLoop) handleAdded(parts []*partitionState, codes map[connection.TopicPartition]sarama.KError, now time.Time) {
	for _, p := range parts {
		switch code, answered := codes[connection.TopicPartition{Topic: p.topic.name, Partition: p.index}]; {
		case answered && code == sarama.ErrNoError:
			p.addedIn = l.transaction.number
			l.schedule(p, now)
		case code == sarama.ErrTopicAuthorizationFailed:
			l.failAll(p, partitionError(p, forward.NotAuthorized, code), now)
		default:
			// The coordinator does not know the topic yet, or any more, or it has refused the
			// whole request for another partition's sake. It is asked again with the next scan,
			// unless the metadata says that there is no such topic.
			p.wantedIn = 0
			l.refreshMetadata(p.topic, now)
		}
	}
}

// discardTxn ends everything that is not over. It will not be read, written or not. The
// connections on which it is unanswered end as well, so that nothing of it arrives late:
// brokers before 3.6 would take it for the begin of a transaction that nobody ends.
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
