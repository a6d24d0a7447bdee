package produce

import (
	"cmp"
	"fmt"
	"sync/atomic"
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
	// repeated is set when a request was sent again, so that its first attempt may still arrive.
	repeated atomic.Bool
	// pooled says that the transactor is one of a Pool, which adds only partitions that can be written.
	pooled bool
}

// unwritablePatience is how long a Pool's transaction waits for a partition that is known to be
// unwritable. It covers a few metadata requests, and every other target waits as long.
const unwritablePatience = 500 * time.Millisecond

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
			if n := p.node; n != nil && n.unreachable && n.fast == nil {
				n.fast = l.connect(n, false, time.Now())
			}
			if renewed {
				p.id, p.next, p.established = identity{}, 0, false
			}
		}
	}
	for topic := range topics {
		l.resumeTopic(topic, time.Now())
	}
}

// forgetTopics follows a new epoch, which restarts all sequences. It bounds the loop's memory, and
// the next transaction gets fresh metadata.
func (l *eventLoop) forgetTopics(time.Time) {
	for name, t := range l.topics {
		l.forget(name, t)
	}
}

// admit asks for a partition to be added to the transaction, and returns what it waits for. A Pool
// first connects to the leader: the transaction cannot end while a partition's leader is down.
func (l *eventLoop) admit(p *partitionState, now time.Time) error {
	x, n := l.transaction, p.node
	if !x.pooled || x.number == p.wantedIn || n.fast != nil && n.fast.up {
		x.want(p)
		return errNotInTxn
	}
	if n.fast == nil {
		n.fast = l.connect(n, false, now)
	}
	if n.unreachable = n.dialErr != nil; n.unreachable {
		l.refreshMetadata(p.topic, now)
	}
	return cmp.Or(n.dialErr, errNotConnected)
}

// patience is how long a partition may be blocked.
func (l *eventLoop) patience(p *partitionState) time.Duration {
	if x := l.transaction; x != nil && x.pooled && (p.node == nil || p.node.unreachable) {
		return min(unwritablePatience, l.opts.Patience)
	}
	return l.opts.Patience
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
func (l *eventLoop) discardTxn(cause error) {
	for _, n := range l.nodes {
		for _, c := range n.conns() {
			if len(c.sent) > 0 {
				l.closeConn(c)
			}
		}
	}
	for _, t := range l.topics {
		l.failUnassigned(t, &forward.Error{Class: forward.Transient, Err: cause})
		for _, p := range t.parts {
			if p.busy() {
				err := partitionError(p, forward.Transient, withLastError(cause, p.failure.err))
				for b := p.pop(); b != nil; b = p.pop() {
					l.complete(b, err, false)
				}
			}
			delete(l.blocked, p)
			p.ready, p.established, p.deferred, p.failure = false, false, nil, failure{}
		}
	}
}

func withLastError(cause, last error) error {
	if last == nil {
		return cause
	}
	return fmt.Errorf("%w: %w", cause, last)
}
