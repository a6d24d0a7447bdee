package produce

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/forward"
	"delay-scheduler/internal/wait"
)

// identity is what a broker knows us by. Sequences count per partition and
// identity, so each partition keeps the identity it has begun with until the broker
// does not know it any more; then it takes a newer one and counts from 0.
//
// A newer one is the same producer id with the next epoch if nothing is in doubt elsewhere. The
// broker takes it from an idempotent producer without being asked. That is better than a new id:
// an attempt under the old epoch that is still on its way is then refused, where under
// an old id it would be written a second time.
type identity struct {
	id            int64
	epoch         int16
	transactional bool
	// generation orders the identities of a producer; 0 is none.
	generation uint64
}

// next is the identity after this one; false if the broker has to make a new one.
func (i identity) next() (identity, bool) {
	if i.generation == 0 || i.transactional || i.epoch == math.MaxInt16 {
		return i, false
	}
	i.epoch++
	i.generation++
	return i, true
}

// resequence puts a partition whose sequence the broker does not know under a newer
// identity, and numbers anew what is in its window. Nothing of that may be unanswered. If
// the first of it may have been written by an earlier attempt, so may those that follow;
// sending them again may duplicate them, which is counted.
func (l *eventLoop) resequence(p *partitionState, err error) {
	l.metrics.resequenced.Inc()
	first := p.window[0]
	l.log.Info("a broker does not know our sequence, the partition goes on under another identity",
		zap.String("topic", p.topic.name), zap.Int32("partition", p.index), zap.Int32("sequence", first.seq),
		zap.Int16("epoch", first.id.epoch), zap.Bool("doubtful", first.ambiguous), zap.Error(err))
	ambiguous := first.ambiguous
	for _, b := range p.window {
		b.ambiguous = b.ambiguous && ambiguous
		if b.ambiguous {
			l.metrics.duplicates.Add(float64(len(b.records)))
		}
	}
	l.requeueWindow(p)
	l.resetIdentity(p, errors.Is(err, sarama.ErrOutOfOrderSequenceNumber) || errors.Is(err, sarama.ErrUnknownProducerID))
}

// resetIdentity lets a partition count from 0 under a newer identity. Its window is empty.
func (l *eventLoop) resetIdentity(p *partitionState, ours bool) {
	doubt := l.inDoubt()
	if l.identity.generation <= p.id.generation || doubt && l.identity.id == p.id.id {
		l.renewIdentity(ours && !doubt)
	}
	p.id, p.next, p.established = l.identity, 0, false
}

// inDoubt says whether a partition has something numbered that may be in its log. There are
// brokers that count a producer's epochs for all partitions at once. They would refuse it after
// the next epoch has come to any partition, and it would be written a second time under that.
func (l *eventLoop) inDoubt() bool {
	for _, t := range l.topics {
		for _, p := range t.parts {
			if slices.ContainsFunc(p.window, func(b *batch) bool { return b.ambiguous }) {
				return true
			}
		}
	}
	return false
}

// renewIdentity replaces the current identity, by the next epoch if it may be ours: one that is taken
// by somebody else cannot be followed.
func (l *eventLoop) renewIdentity(ours bool) {
	if next, ok := l.identity.next(); ok && ours {
		l.identity = next
		return
	}
	l.generation = max(l.generation, l.identity.generation)
	l.identity = identity{}
	l.requestIdentity()
}

// requestIdentity asks brokers for an identity until one gives it.
func (l *eventLoop) requestIdentity() {
	if l.identityRequested {
		return
	}
	l.identityRequested = true
	l.wg.Go(func() {
		for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
			resp, err := requestAny(l.ctx, l.metadata.brokers, l.initProducerID)
			l.inbox.post(func(now time.Time) { l.handleIdentity(resp, err, now) })
			if err == nil || !wait.Sleep(l.ctx, backoff) {
				return
			}
		}
	})
}

// initProducerID asks one broker. Any will do for an idempotent producer; a transactional
// one gets its identity with each transaction (eventLoop.begin).
func (l *eventLoop) initProducerID(b *sarama.Broker) (*sarama.InitProducerIDResponse, error) {
	req := &sarama.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}
	switch v := l.config.Version; {
	case v.IsAtLeast(sarama.V2_7_0_0):
		req.Version = 4
	case v.IsAtLeast(sarama.V2_5_0_0):
		req.Version = 3
	case v.IsAtLeast(sarama.V2_0_0_0):
		req.Version = 1
	}
	resp, err := b.InitProducerID(req)
	if err == nil && resp.Err != sarama.ErrNoError {
		err = resp.Err
	}
	return resp, err
}

func (l *eventLoop) handleIdentity(resp *sarama.InitProducerIDResponse, err error, now time.Time) {
	if err != nil {
		l.identityErr = fmt.Errorf("get a producer id: %w", err)
		return
	}
	l.generation++
	l.identity = identity{id: resp.ProducerID, epoch: resp.ProducerEpoch, generation: l.generation}
	l.identityRequested, l.identityErr = false, nil
	for p := range l.blocked {
		if p.id.generation == 0 {
			l.schedule(p, now)
		}
	}
}

// awaitIdentity takes back what waits for a connection and has no identity any more. It was
// let through while there was one; sent without, it would pass for a batch of the producer
// with the id 0, and a broker that knows its number would take it for written.
func (l *eventLoop) awaitIdentity(n *node, now time.Time) {
	for _, p := range slices.Concat(n.ready, n.slowReady) {
		if p.ready && p.node == n && p.id.generation == 0 {
			p.ready = false
			l.schedule(p, now)
		}
	}
}

// identityError says why nothing can be numbered yet.
func (l *eventLoop) identityError() (forward.Class, error) {
	if l.identityErr == nil {
		return forward.Transient, errNoIdentity
	}
	return classify(l.identityErr).class, l.identityErr
}
