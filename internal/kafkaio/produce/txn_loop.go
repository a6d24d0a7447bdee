package produce

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// firstBatchBytes limits a partition's first batch in a transaction. A broker asks the coordinator to verify each request that
// has such a batch, so these batches should share few requests.
const firstBatchBytes = 64 << 10

// loopTxn is the state of the current transaction that the producer's event loop owns.
// The goroutine that runs the transaction changes it only by asking the loop to run beginTxn, handleAdded or discardTxn.
type loopTxn struct {
	brokers *brokerTable
	id      string
	number  uint64 // number of the current transaction
	// wanted are the partitions that have a batch to send and must be added to the transaction first.
	wanted []*partitionState
	add    chan []*partitionState // passes the partitions in wanted to the transaction's goroutine; capacity 1
	// repeated means that a request was resent under the current producer epoch. Its first copy might still reach a broker during
	// the next transaction, so the epoch must be bumped before then.
	repeated atomic.Bool
	// pooled means that the producer belongs to a Pool (exactly-once delivery), which keeps failing partitions out of
	// transactions.
	pooled bool
}

func newLoopTxn(id string, brokers *brokerTable) *loopTxn {
	return &loopTxn{brokers: brokers, id: id, add: make(chan []*partitionState, 1)}
}

// beginTxn prepares the event loop for the next transaction; no records may be pending. A new producer epoch restarts all
// sequence numbers at 0.
func (l *eventLoop) beginTxn(id identity, topics map[string][]delay.Outgoing) {
	l.transaction.begin()
	renewed := id.generation != l.sequencer.identity.generation
	l.sequencer.identity = id
	for _, t := range l.topics.byName {
		for _, p := range t.parts {
			p.ready = false // The partition must first be added to the new transaction.
			if n := p.node; n != nil && n.unreachable {
				l.brokers.connectShared(n, time.Now())
			}
			if renewed {
				p.id = identity{}
				p.next = 0
				p.established = false
			}
		}
	}
	for topic := range topics {
		l.topics.resume(topic, time.Now())
	}
}

// admit asks for a partition to be added to the transaction. The returned error says what the partition is waiting for. Under
// exactly-once delivery (see Pool), it first connects to the partition's leader: adding a partition whose leader is down would
// block the transaction.
func (x *loopTxn) admit(p *partitionState, now time.Time) error {
	n := p.node
	if !x.pooled || x.number == p.wantedIn || n.fast != nil && n.fast.up {
		x.want(p)
		return errNotInTxn
	}
	x.brokers.connectShared(n, now)
	n.unreachable = n.dialErr != nil
	if n.unreachable {
		x.brokers.refreshMetadata(p.topic, now)
	}
	return cmp.Or(n.dialErr, errNotConnected)
}

// limitFirstBatch closes a partition's first batch of the transaction if size more bytes would exceed firstBatchBytes.
func (x *loopTxn) limitFirstBatch(p *partitionState, size int) {
	if len(p.queue) > 0 || p.addedIn == x.number || p.open == nil || p.open.bytes+size <= firstBatchBytes {
		return
	}
	sticky := p.topic.sticky
	hint := p.hint
	p.closeBatch()
	// Records without a key stay here, because each further partition costs a marker.
	p.topic.sticky = sticky
	p.hint = hint
}

func (x *loopTxn) begin() {
	x.number++
	x.wanted = nil
	select {
	case <-x.add: // Drop partitions left over from the previous transaction.
	default:
	}
}

func (x *loopTxn) want(p *partitionState) {
	if p.wantedIn != x.number {
		p.wantedIn = x.number
		x.wanted = append(x.wanted, p)
	}
}

// flush passes the partitions that need AddPartitionsToTxn to the goroutine that runs the transaction. It does not block.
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

// handleAdded applies an AddPartitionsToTxn response: it lets the added partitions send, and fails or retries the others.
func (l *eventLoop) handleAdded(parts []*partitionState, codes map[connection.TopicPartition]sarama.KError, now time.Time) {
	for _, p := range parts {
		switch code, answered := codes[connection.TopicPartition{Topic: p.topic.name, Partition: p.index}]; {
		case answered && code == sarama.ErrNoError:
			p.addedIn = l.transaction.number
			p.closeBatch() // A transaction's records arrive together, so the last batch need not wait for more.
			l.partitions.schedule(p, now)
		case code == sarama.ErrTopicAuthorizationFailed:
			l.partitions.failAll(p, partitionError(p, kafkaio.NotAuthorized, code), now)
		default:
			// The topic is unknown, or another partition made the request fail. Try again later, unless new metadata shows
			// that the topic is missing.
			p.wantedIn = 0
			l.refreshMetadata(p.topic, now)
		}
	}
}

// discardTxn fails all pending records before a transaction is aborted. It closes the connections that have requests in flight,
// because a write that arrives after the abort leaves a hanging transaction on brokers before Kafka 3.6.
func (l *eventLoop) discardTxn(cause error) {
	l.brokers.closeBusy()
	for _, t := range l.topics.byName {
		l.acks.failUnassigned(t, &kafkaio.Error{Class: kafkaio.Transient, Err: cause})
		for _, p := range t.parts {
			if p.busy() {
				err := partitionError(p, kafkaio.Transient, withLastError(cause, p.failure.err))
				for b := p.pop(); b != nil; b = p.pop() {
					l.acks.complete(b, err, false)
				}
			}
			delete(l.partitions.blocked, p)
			p.ready = false
			p.established = false
			p.deferred = nil
			p.failure = failure{}
		}
	}
}

func withLastError(cause, last error) error {
	if last == nil {
		return cause
	}
	return fmt.Errorf("%w: %w", cause, last)
}
