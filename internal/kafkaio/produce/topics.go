package produce

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

const (
	minRefreshInterval = 100 * time.Millisecond
	// absentConfirm is how long metadata must lack a topic, in at least two responses, before the topic counts as missing.
	// One response is not enough, because brokers learn of a new topic at different times.
	absentConfirm = 200 * time.Millisecond
	// topicIdle is how long a topic may be unused before its state is dropped.
	topicIdle = 30 * time.Minute
	// minBatchLimit is the smallest size in bytes to which a topic's batch limit is lowered when the broker rejects batches as
	// too large.
	minBatchLimit = 16 << 10
	// requestOverhead is the room that a request needs besides its largest record.
	requestOverhead = 64 << 10
)

// topicTable owns the topics and their metadata, and assigns records to partitions.
type topicTable struct {
	*loopEnv
	brokers    *brokerTable
	partitions *partitionScheduler
	sequencer  *sequencer
	acks       *acknowledger

	byName    map[string]*topicState
	waiting   map[*topicState]struct{}        // topics that wait for metadata
	throttled atomic.Pointer[map[string]bool] // read by Producer.Throttled on other goroutines
	// seen has the names of the topics that have existed, even if their state was dropped. Only a SyncProducer keeps and reads it.
	seen sync.Map
}

func (tt *topicTable) get(name string, now time.Time) *topicState {
	t := tt.byName[name]
	if t == nil {
		t = &topicState{name: name, limit: tt.batchLimit(), usedAt: now}
		tt.byName[name] = t
	}
	return t
}

// add assigns records to partitions, or keeps them until the topic's metadata is known.
func (tt *topicTable) add(name string, records []delay.Outgoing, ms int64, now time.Time) {
	t := tt.get(name, now)
	t.usedAt = now
	switch {
	case t.failFast.active(now):
		tt.acks.ack(records, t.failFast.err, false)
	case t.count == 0, tt.synchronous && t.absent.responses > 0: // A missing topic may return with other partitions.
		if len(t.unassigned) == 0 {
			t.unassignedSince = now
		}
		t.unassigned = append(t.unassigned, records...)
		t.unassignedMS = max(t.unassignedMS, ms)
		tt.waiting[t] = struct{}{}
		tt.refreshMetadata(t, now)
	default:
		tt.assignPartitions(t, records, ms, now)
	}
}

func (tt *topicTable) assignPartitions(t *topicState, records []delay.Outgoing, ms int64, now time.Time) {
	for i := range records {
		r := &records[i]
		size := recordSize(r)
		var p *partitionState
		if n := tt.partitionOf(r, t.count); n >= t.count {
			tt.acks.ack(records[i:i+1], &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("partition %d does not exist: the topic has %d", n, t.count)}, false)
			continue
		} else if n >= 0 {
			p = t.parts[n]
		} else {
			p = t.keyless()
			if p.full(size, &tt.opts) {
				p.closeBatch()
				p = t.keyless()
			}
		}
		if p.failFast.active(now) {
			tt.acks.ack(records[i:i+1], p.failFast.err, false)
			continue
		}
		tt.partitions.appendRecord(p, r, size, ms, now)
		tt.partitions.markDirty(p)
	}
}

// resume lets a topic and its partitions accept records again after a failure.
func (tt *topicTable) resume(name string, now time.Time) {
	t := tt.byName[name]
	if t == nil {
		return
	}
	t.failFast.err = nil
	for _, p := range t.parts {
		tt.partitions.resumePartition(p, now)
	}
}

func (tt *topicTable) handleMetadata(v metadataUpdate, now time.Time) {
	for id, addr := range v.nodes {
		tt.brokers.updateNode(id, addr)
	}
	for i := range v.topics {
		tv := &v.topics[i]
		t := tt.byName[tv.name]
		if t == nil && tv.err != nil {
			continue // The lookup failed and no record was produced to this topic, so keep no state for it.
		}
		if t == nil {
			t = tt.get(tv.name, now)
		}
		tt.handleTopic(t, tv, now)
	}
}

func (tt *topicTable) handleTopic(t *topicState, v *topicMetadata, now time.Time) {
	switch class := classify(v.err).class; {
	case v.err == nil:
		t.refreshedAt = now
		tt.updatePartitions(t, v, now)
		t.absent = absence{}
		if tt.synchronous {
			tt.seen.Store(t.name, true)
		}
		tt.assignWaiting(t, now)
	case class == kafkaio.UnknownTopic:
		tt.handleAbsent(t, v.writeError(), now)
	case class == kafkaio.NotAuthorized:
		tt.failTopic(t, v.writeError(), now)
	default:
		t.lookupErr = v.writeError()
	}
}

// handleAbsent handles a metadata response that lacks a topic. Once a second response lacks it too, the topic's unwritten
// records fail. Batches that may have been written fail only after the retry timeout (Options.Patience). By then the topic
// counts as deleted, so it no longer matters whether they were written. A SyncProducer keeps those batches: its caller would
// repeat a record that is in the log if the topic was only hidden, as by a broker that has just started.
func (tt *topicTable) handleAbsent(t *topicState, err *kafkaio.Error, now time.Time) {
	if t.absent.responses == 0 {
		t.absent.since = now
	}
	t.absent.responses++
	t.absent.err = err
	if tt.synchronous {
		t.lookupErr = err
	}
	tt.waiting[t] = struct{}{}
	since := now.Sub(t.absent.since)
	if t.absent.responses < 2 || since < absentConfirm {
		return
	}
	for _, p := range t.parts {
		p.gone = since >= tt.opts.Patience && !tt.synchronous
		tt.partitions.setLeader(p, nil, now)
	}
	tt.failTopic(t, err, now)
}

// failTopic fails a topic's records that are certainly unwritten, and rejects new ones for a while.
func (tt *topicTable) failTopic(t *topicState, err *kafkaio.Error, now time.Time) {
	t.failFast = tt.failFastAfter(err, now)
	tt.acks.failUnassigned(t, err)
	for _, p := range t.parts {
		if p.allUnwritten() {
			tt.partitions.failAll(p, err, now)
		}
	}
}

func (tt *topicTable) assignWaiting(t *topicState, now time.Time) {
	records := t.unassigned
	t.unassigned = nil
	t.lookupErr = nil
	delete(tt.waiting, t)
	tt.assignPartitions(t, records, t.unassignedMS, now)
}

func (tt *topicTable) scanTopic(t *topicState, now time.Time) {
	busy := len(t.unassigned) > 0 || t.absent.responses == 1
	for _, p := range t.parts {
		busy = busy || p.busy()
	}
	if !busy {
		delete(tt.waiting, t)
		return
	}
	tt.refreshMetadata(t, now)
	if len(t.unassigned) > 0 && now.Sub(t.unassignedSince) >= tt.opts.Patience {
		err := t.lookupErr
		if err == nil {
			err = &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("look up topic %s: no answer yet", t.name)}
		}
		t.failFast = tt.failFastAfter(err, now)
		tt.acks.failUnassigned(t, err)
	}
}

func (tt *topicTable) updatePartitions(t *topicState, v *topicMetadata, now time.Time) {
	recreated := t.id != v.id && t.id != sarama.Uuid{} && v.id != sarama.Uuid{}
	if recreated {
		tt.log.Info("topic was recreated", zap.String("topic", t.name))
	}
	count := len(v.parts)
	if v.id == t.id && v.id != (sarama.Uuid{}) {
		count = max(count, t.count) // A topic never loses partitions, so a lower count is stale.
	}
	// Without topic ids, a topic that was missing or has shrunk is the only sign of a recreation.
	replaced := recreated || t.absent.responses > 0 || count < t.count
	if tt.synchronous && replaced && count != t.count {
		tt.failMisplaced(t, now)
	}
	t.id = v.id
	t.count = count
	t.sticky = nil
	for len(t.parts) < len(v.parts) {
		t.parts = append(t.parts, &partitionState{topic: t, index: int32(len(t.parts)), epoch: -1})
	}
	for i, p := range t.parts {
		p.gone = i >= count
		if recreated {
			p.resetLog()
		}
		if p.gone {
			tt.partitions.setLeader(p, nil, now)
			continue
		}
		if i >= len(v.parts) {
			continue
		}
		// Ignore metadata with an older leader epoch, unless the broker reports no topic ids. Without ids, a lower epoch may mean that
		// the topic was recreated. If the metadata is merely stale, accepting it costs only a retry.
		if pv := v.parts[i]; pv.epoch >= p.epoch || v.id == (sarama.Uuid{}) {
			p.epoch = pv.epoch
			p.unwritable = pv.unwritable
			tt.partitions.setLeader(p, tt.brokers.nodes[pv.leader], now)
		}
	}
}

// dropDeleted ends the batches of topics that have been missing for the retry timeout, so that Close need not wait for them.
func (tt *topicTable) dropDeleted(now time.Time) {
	for _, t := range tt.byName {
		if t.absent.responses < 2 || now.Sub(t.absent.since) < tt.opts.Patience {
			continue
		}
		for _, p := range t.parts {
			tt.partitions.dropBatches(p, t.absent.err, &kafkaio.Error{Class: kafkaio.Transient, Err: errUnacknowledged})
			p.requireFence(now)
		}
	}
}

// failMisplaced ends the batches of a topic that has returned with another number of partitions. Their keys were hashed with
// the old number, so cancels would miss them. Calls produce the unwritten records again. The others are reported as uncertain.
func (tt *topicTable) failMisplaced(t *topicState, now time.Time) {
	err := &kafkaio.Error{Class: kafkaio.Transient, Err: errors.New("the topic has returned with another number of partitions")}
	for _, p := range t.parts {
		sent := len(p.window) > 0
		tt.partitions.dropBatches(p, err, err)
		if sent {
			tt.sequencer.fence(p, now)
		}
	}
}

// resetLog resets a partition's state after its topic was recreated. It does not restart the sequence numbers at 0: stale metadata
// can report one recreation twice, and the broker would drop batches with reused numbers as duplicates.
// If the broker insists on 0, its error makes the producer renew its id or epoch.
func (p *partitionState) resetLog() {
	p.epoch = -1
	p.established = false
	p.skipped = 0
}

func (tt *topicTable) cleanup(now time.Time) {
	for name, t := range tt.byName {
		switch {
		// Forget idle topics. That loses their sequence numbers, so it needs a new producer id, which a transactional producer
		// cannot get. A transactional producer instead forgets all topics whenever its epoch changes.
		case tt.transaction == nil && t.idle() && now.Sub(t.usedAt) > topicIdle:
			tt.evict(name, t)
		case t.count > 0 && now.Sub(t.usedAt) < topicIdle && now.Sub(t.refreshedAt) > tt.opts.RefreshInterval():
			tt.refreshMetadata(t, now)
			// Let the batch size grow again: a single large record may have lowered it, or the topic's limit
			// may have been raised.
			t.limit = min(2*t.limit, tt.batchLimit())
		}
	}
}

func (t *topicState) idle() bool {
	for _, p := range t.parts {
		if p.busy() {
			return false
		}
	}
	return len(t.unassigned) == 0
}

// evict drops an idle topic's state and requests a new producer id. The topic's sequence numbers will restart at 0, and under the
// old id brokers would drop those batches as duplicates. Bumping the producer epoch instead is unsafe; see sequencer.inDoubt.
func (tt *topicTable) evict(name string, t *topicState) {
	tt.forget(name, t)
	tt.sequencer.renewIdentity(false)
}

func (tt *topicTable) forget(name string, t *topicState) {
	delete(tt.byName, name)
	delete(tt.waiting, t)
	for _, p := range t.parts {
		delete(tt.partitions.blocked, p)
	}
	for _, n := range tt.brokers.nodes {
		delete(n.slowTopics, t)
	}
}

// forgetAll drops the state of all topics. It runs after a new producer epoch, when the old sequence numbers are no longer needed.
// Dropping the state bounds memory, and makes the next transaction fetch fresh metadata.
func (tt *topicTable) forgetAll(time.Time) {
	for name, t := range tt.byName {
		tt.forget(name, t)
	}
}
