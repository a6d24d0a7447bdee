package produce

import (
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
)

const (
	// minRefreshInterval is the least time between two questions about a topic.
	minRefreshInterval = 100 * time.Millisecond
	// absentConfirm is how far apart two answers must be that a topic does not exist: a
	// broker may hear of a new topic a moment later than the one that made it.
	absentConfirm = 200 * time.Millisecond
	// topicIdle is how long a topic is remembered that nobody uses.
	topicIdle = 30 * time.Minute
	// minBatchLimit is the smallest size of a batch that refusals lead to.
	minBatchLimit = 16 << 10
	// requestOverhead is what a request needs beside one record.
	requestOverhead = 64 << 10
)

// topic finds or makes a topic.
func (l *eventLoop) topic(name string, now time.Time) *topicState {
	t := l.topics[name]
	if t == nil {
		t = &topicState{name: name, limit: l.opts.MaxBatchBytes, usedAt: now}
		l.topics[name] = t
	}
	return t
}

// accept takes records for a topic.
func (l *eventLoop) accept(name string, records []delay.Outgoing, ms int64, now time.Time) {
	l.pending += len(records)
	if l.closing {
		l.ack(records, &forward.Error{Class: forward.Transient, Err: ErrClosed}, false)
		return
	}
	t := l.topic(name, now)
	t.usedAt = now
	switch {
	case t.failFast.active(now):
		l.ack(records, t.failFast.err, false)
	case t.count == 0:
		if len(t.unassigned) == 0 {
			t.unassignedSince = now
		}
		t.unassigned = append(t.unassigned, records...)
		t.unassignedMS = max(t.unassignedMS, ms)
		l.waiting[t] = struct{}{}
		l.refreshMetadata(t, now)
	default:
		l.assignPartitions(t, records, ms, now)
	}
}

// assignPartitions puts records into the queues of their partitions.
func (l *eventLoop) assignPartitions(t *topicState, records []delay.Outgoing, ms int64, now time.Time) {
	for i := range records {
		r := &records[i]
		size := recordSize(r)
		var p *partitionState
		if r.Key != nil {
			p = t.parts[partitionOf(r.Key, t.count)]
		} else if p = t.keyless(); p.full(size, &l.opts) {
			p.closeBatch()
			p = t.keyless()
		}
		if p.failFast.active(now) {
			l.ack(records[i:i+1], p.failFast.err, false)
			continue
		}
		l.appendRecord(p, r, size, ms, now)
		l.markDirty(p)
	}
}

// appendRecord adds a record to the end of a partition's queue.
func (l *eventLoop) appendRecord(p *partitionState, r *delay.Outgoing, size int, ms int64, now time.Time) {
	impossible := size > int(sarama.MaxRequestSize)-requestOverhead
	if impossible || p.full(size, &l.opts) {
		p.closeBatch()
	}
	if p.open == nil {
		p.open = newBatch(p, now)
		l.bytes += batchOverhead
	}
	p.open.add(r, size, ms)
	l.bytes += size
	if impossible {
		p.open.rejected = partitionError(p, forward.TooLarge,
			fmt.Errorf("a record of %d bytes does not fit into a request: %w", size, sarama.ErrMessageSizeTooLarge))
		p.closeBatch()
	}
}

// refreshMetadata asks for a topic's metadata, not too often.
func (l *eventLoop) refreshMetadata(t *topicState, now time.Time) {
	if now.Sub(t.requestedAt) >= minRefreshInterval {
		t.requestedAt = now
		l.metadata.refresh(t.name)
	}
}

// resumeTopic ends the time in which records for a topic come back at once.
func (l *eventLoop) resumeTopic(name string, now time.Time) {
	t := l.topics[name]
	if t == nil {
		return
	}
	t.failFast.err = nil
	for _, p := range t.parts {
		l.resumePartition(p, now)
	}
}

// resumePartition does so for one partition. What is in doubt there is tried again at once, and
// what comes now is in trouble from now on.
func (l *eventLoop) resumePartition(p *partitionState, now time.Time) {
	p.failFast.err = nil
	if !p.failure.since.IsZero() {
		p.failure.since, p.failure.retryAt = now, time.Time{}
		l.schedule(p, now)
	}
}

// preconnect begins to connect to a topic's leaders, so that its first records need not wait
// for that.
func (l *eventLoop) preconnect(name string, now time.Time) {
	t := l.topics[name]
	if t == nil || l.closing {
		return
	}
	for _, p := range t.parts {
		if n := p.node; n != nil && n.fast == nil {
			n.fast = l.connect(n, false, now)
		}
	}
}

// handleMetadata takes an answer about topics.
func (l *eventLoop) handleMetadata(v metadataUpdate, now time.Time) {
	for id, addr := range v.nodes {
		l.updateNode(id, addr)
	}
	for i := range v.topics {
		tv := &v.topics[i]
		t := l.topics[tv.name]
		if t == nil && tv.err != nil {
			continue // somebody asked, and there is nothing to remember
		}
		if t == nil {
			t = l.topic(tv.name, now)
		}
		l.handleTopic(t, tv, now)
	}
}

func (l *eventLoop) handleTopic(t *topicState, v *topicMetadata, now time.Time) {
	switch class := classify(v.err).class; {
	case v.err == nil:
		t.refreshedAt = now
		t.absent = absence{}
		l.updatePartitions(t, v, now)
		l.assignWaiting(t, now)
	case class == forward.UnknownTopic:
		l.handleAbsent(t, v.writeError(), now)
	case class == forward.NotAuthorized:
		l.failTopic(t, v.writeError(), now)
	default:
		t.lookupErr = v.writeError()
	}
}

// handleAbsent counts the answers that the topic does not exist. The second, a moment
// after the first, is believed. What may be in its log is given up only after our
// patience: then there is no log that could hold it.
func (l *eventLoop) handleAbsent(t *topicState, err *forward.Error, now time.Time) {
	if t.absent.responses == 0 {
		t.absent.since = now
	}
	t.absent.responses++
	t.absent.err = err
	l.waiting[t] = struct{}{}
	since := now.Sub(t.absent.since)
	if t.absent.responses < 2 || since < absentConfirm {
		return
	}
	for _, p := range t.parts {
		p.gone = since >= l.opts.Patience
		l.setLeader(p, nil, now)
	}
	l.failTopic(t, err, now)
}

// failTopic gives back what is certainly in no log of the topic.
func (l *eventLoop) failTopic(t *topicState, err *forward.Error, now time.Time) {
	t.failFast = failFast{err: err, until: now.Add(failFastFor)}
	l.failUnassigned(t, err)
	for _, p := range t.parts {
		if p.allUnwritten() {
			l.failAll(p, err, now)
		}
	}
}

func (l *eventLoop) failUnassigned(t *topicState, err *forward.Error) {
	if n := len(t.unassigned); n > 0 {
		l.ack(t.unassigned, err, false)
		l.metrics.returned.Add(float64(n))
		l.log.Info("records given back", zap.String("topic", t.name), zap.Int("records", n), zap.Error(err.Err))
	}
	t.unassigned = nil
}

func (l *eventLoop) assignWaiting(t *topicState, now time.Time) {
	records := t.unassigned
	t.unassigned, t.lookupErr = nil, nil
	delete(l.waiting, t)
	l.assignPartitions(t, records, t.unassignedMS, now)
}

// scanTopic asks again for a topic that waits for metadata, or ends the waiting.
func (l *eventLoop) scanTopic(t *topicState, now time.Time) {
	busy := len(t.unassigned) > 0 || t.absent.responses == 1
	for _, p := range t.parts {
		busy = busy || p.busy()
	}
	if !busy {
		delete(l.waiting, t)
		return
	}
	l.refreshMetadata(t, now)
	if len(t.unassigned) > 0 && now.Sub(t.unassignedSince) >= l.opts.Patience {
		err := t.lookupErr
		if err == nil {
			err = &forward.Error{Class: forward.Transient, Err: fmt.Errorf("look up topic %s: no answer yet", t.name)}
		}
		t.failFast = failFast{err: err, until: now.Add(failFastFor)}
		l.failUnassigned(t, err)
	}
}

// updatePartitions takes a topic's partitions and leaders.
func (l *eventLoop) updatePartitions(t *topicState, v *topicMetadata, now time.Time) {
	recreated := t.id != v.id && t.id != sarama.Uuid{} && v.id != sarama.Uuid{}
	if recreated {
		l.log.Info("topic is another one of the same name", zap.String("topic", t.name))
	}
	count := len(v.parts)
	if v.id == t.id && v.id != (sarama.Uuid{}) {
		count = max(count, t.count) // Who names fewer has not heard of the new ones.
	}
	t.id, t.count, t.sticky = v.id, count, nil
	for len(t.parts) < len(v.parts) {
		t.parts = append(t.parts, &partitionState{topic: t, index: int32(len(t.parts)), epoch: -1})
	}
	for i, p := range t.parts {
		p.gone = i >= count
		if recreated {
			p.resetLog()
		}
		if p.gone {
			l.setLeader(p, nil, now)
			continue
		}
		if i >= len(v.parts) {
			continue
		}
		// An older epoch is old news, but from brokers that give no ids: there it may be that of
		// another topic of the same name, and old news costs a refusal.
		if pv := v.parts[i]; pv.epoch >= p.epoch || v.id == (sarama.Uuid{}) {
			p.epoch = pv.epoch
			l.setLeader(p, l.nodes[pv.leader], now)
		}
	}
}

// resetLog notes that a partition has a new log, which knows nothing of us. The numbers go
// on all the same: a broker that lags behind makes one new log look like several, and under
// a number that a log has seen the next batch would pass for written. If the log wants to
// begin with 0, the broker objects, and the partition takes another identity.
func (p *partitionState) resetLog() { p.epoch, p.established, p.skipped = -1, false, 0 }

// setLeader gives a partition another leader. What is unanswered by the old one is sent to
// the new one at once: the old one may be dead for longer than the leader was missed.
func (l *eventLoop) setLeader(p *partitionState, n *node, now time.Time) {
	if p.node == n {
		return
	}
	p.node, p.ready, p.established, p.skipped = n, false, false, 0
	p.failure.retryAt = time.Time{}
	if n != nil {
		p.resendAll()
	}
	l.schedule(p, now)
}
