package produce

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// identity is a producer id and epoch.
// If a broker loses a partition's sequence numbers, that partition restarts at sequence 0 under a new identity.
//
// The producer prefers bumping the epoch to getting a new id. After a bump, brokers reject a delayed earlier request; after a
// change of id, they would write it as a duplicate. But the epoch is not bumped while any batch's outcome is unknown (see
// inDoubt), except by fence.
type identity struct {
	id            int64
	epoch         int16
	transactional bool
	// generation increases with each new producer id or epoch. It is 0 if there is no identity.
	generation uint64
}

// next returns the same producer id with the epoch increased by one. It returns false if a broker must be asked instead: there
// is no id yet, the producer is transactional, or the epoch is at its maximum.
func (i identity) next() (identity, bool) {
	if i.generation == 0 || i.transactional || i.epoch == math.MaxInt16 {
		return i, false
	}
	i.epoch++
	i.generation++
	return i, true
}

// sequencer owns the producer id and epoch, and restarts or rewinds the sequence numbers of partitions.
type sequencer struct {
	*loopEnv
	acks       *acknowledger
	topics     map[string]*topicState // all topics, by name; shared with topicTable, and only read here
	onIdentity func(now time.Time)    // called when a broker has issued a producer id

	identity          identity // zero while there is no producer id
	generation        uint64   // increases with each new producer id or epoch
	identityRequested bool
	identityErr       error // error of the last InitProducerId request
}

// resequence requeues a partition's sent batches under a new producer id or epoch, after the broker lost their sequence
// numbers. No request for them may be in flight. If the first batch may already have been written, resending can create
// duplicates; a metric counts those records.
func (sq *sequencer) resequence(p *partitionState, err error) {
	sq.metrics.resequenced.Inc()
	first := p.window[0]
	sq.log.Info("the broker lost the producer's sequence: resending with a new producer id or epoch",
		zap.String("topic", p.topic.name), zap.Int32("partition", p.index), zap.Int32("sequence", first.seq),
		zap.Int16("epoch", first.id.epoch), zap.Bool("doubtful", first.ambiguous), zap.Error(err))
	ambiguous := first.ambiguous
	for _, b := range p.window {
		b.ambiguous = b.ambiguous && ambiguous
		if b.ambiguous {
			sq.metrics.duplicates.Add(float64(len(b.records)))
		}
	}
	sq.acks.requeueWindow(p)
	sq.resetIdentity(p, errors.Is(err, sarama.ErrOutOfOrderSequenceNumber) || errors.Is(err, sarama.ErrUnknownProducerID))
}

// resetIdentity restarts a partition at sequence 0 under a new producer id or epoch. Its sent batches must be requeued first.
func (sq *sequencer) resetIdentity(p *partitionState, mayBump bool) {
	doubt := sq.inDoubt()
	if sq.identity.generation <= p.id.generation || doubt && sq.identity.id == p.id.id {
		sq.renewIdentity(mayBump && !doubt)
	}
	p.id = sq.identity
	p.next = 0
	p.established = false
}

// requireFence makes a partition that has abandoned a batch wait until no batch is in doubt, and then bump its epoch.
func (p *partitionState) requireFence(now time.Time) {
	p.needsFence = true
	p.topic.usedAt = now // An idle topic would be forgotten, and go on under a new producer id.
}

// fence restarts a SyncProducer's partition at sequence 0 under a higher epoch of its producer id. The broker then rejects a
// delayed request with an abandoned batch, which a new id would let land behind later records.
//
// If the broker keeps one epoch for all partitions, other batches in doubt end as uncertain (see abandonRejected).
func (sq *sequencer) fence(p *partitionState, now time.Time) {
	p.needsFence = false
	p.topic.usedAt = now // See requireFence.
	bumped, ok := p.id.next()
	switch {
	case !ok:
		sq.resetIdentity(p, true)
	case sq.identity.generation == 0 || sq.identity.id != p.id.id:
		p.id = bumped // Other partitions have moved on to a new id.
	case sq.identity.epoch > p.id.epoch:
		p.id = sq.identity
	default:
		sq.identity = bumped
		p.id = bumped
	}
	p.next = 0
	p.established = false
}

// inDoubt reports whether any batch's outcome is unknown, in which case an epoch bump is avoided.
// Some brokers keep one epoch for all partitions, so after a bump they would reject that batch's retry. Resending the batch under
// the new epoch instead would bypass deduplication, and could write it twice.
//
// A SyncProducer's batch counts only while a call waits for it, because a doubt can last for ever, as for a deleted topic.
// Its calls have then returned ErrUncertain, and if a broker rejects its epoch, it is dropped (see abandonRejected).
func (sq *sequencer) inDoubt() bool {
	for _, t := range sq.topics {
		for _, p := range t.parts {
			if slices.ContainsFunc(p.window, func(b *batch) bool { return b.ambiguous && b.awaited() }) {
				return true
			}
		}
	}
	return false
}

// renewIdentity bumps the epoch if mayBump is true and a local bump is possible. Otherwise it requests a new
// producer id.
func (sq *sequencer) renewIdentity(mayBump bool) {
	if next, ok := sq.identity.next(); ok && mayBump {
		sq.identity = next
		return
	}
	sq.generation = max(sq.generation, sq.identity.generation)
	sq.identity = identity{}
	sq.requestIdentity()
}

// requestIdentity requests a producer id in the background, and retries until it gets one.
func (sq *sequencer) requestIdentity() {
	if sq.identityRequested {
		return
	}
	sq.identityRequested = true
	sq.wg.Go(func() {
		for tries := 0; ; tries++ {
			resp, err := sq.initProducerID()
			sq.inbox.post(func(now time.Time) { sq.handleIdentity(resp, err, now) })
			if err == nil || !wait.Sleep(sq.ctx, wait.Backoff(minBackoff, maxBackoff, tries)) {
				return
			}
		}
	})
}

// initProducerID asks a broker for a producer id; any broker will do. A transactional producer gets its id from its
// coordinator instead.
func (sq *sequencer) initProducerID() (*sarama.InitProducerIDResponse, error) {
	req := &sarama.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}
	switch v := sq.config.Version; {
	case v.IsAtLeast(sarama.V2_7_0_0):
		req.Version = 4
	case v.IsAtLeast(sarama.V2_5_0_0):
		req.Version = 3
	case v.IsAtLeast(sarama.V2_0_0_0):
		req.Version = 1
	}
	resp, err := connection.Ask(sq.ctx, sq.handle, (*sarama.Broker).InitProducerID, req)
	if err != nil {
		return nil, connection.Unreachable(err)
	}
	if resp.Err != sarama.ErrNoError {
		sq.handle.Rotate()
		return nil, resp.Err
	}
	return resp, nil
}

func (sq *sequencer) handleIdentity(resp *sarama.InitProducerIDResponse, err error, now time.Time) {
	if err != nil {
		sq.identityErr = fmt.Errorf("get a producer id: %w", err)
		return
	}
	sq.generation++
	sq.identity = identity{id: resp.ProducerID, epoch: resp.ProducerEpoch, generation: sq.generation}
	sq.identityRequested = false
	sq.identityErr = nil
	sq.onIdentity(now)
}

func (sq *sequencer) identityError() (kafkaio.Class, error) {
	if sq.identityErr == nil {
		return kafkaio.Transient, errNoIdentity
	}
	return classify(sq.identityErr).class, sq.identityErr
}

// rewindSequence moves a partition's sent batches back to its queue, and resets the next sequence number to the first batch's.
// The caller must know that none of the batches was written, and no request may be in flight.
//
// If a request was never answered, the partition also gets a new producer id. Otherwise the broker might still write that request,
// and then drop a new batch with the same sequence number. (An epoch bump is unsafe here; see inDoubt.)
//
// A transactional producer keeps its id. That is safe, because either the same records get the same sequence numbers again and
// the broker deduplicates them, or the transaction aborts.
func (sq *sequencer) rewindSequence(p *partitionState) {
	if len(p.window) == 0 {
		return
	}
	p.next = p.window[0].seq
	ambiguous := false
	for _, b := range p.window {
		ambiguous = ambiguous || b.ambiguous || b.written
		b.ambiguous = false
	}
	sq.acks.requeueWindow(p)
	if ambiguous && sq.transaction == nil {
		sq.resetIdentity(p, false)
	}
}
