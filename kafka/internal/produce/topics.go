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
	minRefreshInterval = 100 * time.Millisecond
	// absentConfirm separates the two responses that prove a topic missing, because metadata of a new
	// topic reaches brokers at different times.
	absentConfirm = 200 * time.Millisecond
	// topicIdle is when an unused topic is evicted.
	topicIdle = 30 * time.Minute
	// minBatchLimit is the floor for topicState.limit.
	minBatchLimit = 16 << 10
	// requestOverhead is reserved in a request besides its largest record.
	requestOverhead = 64 << 10
)

func (l *eventLoop) topic(name string, now time.Time) *topicState {
	t := l.topics[name]
	if t == nil {
		t = &topicState{name: name, limit: l.batchLimit(), usedAt: now}
		l.topics[name] = t
	}
	return t
}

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

func (l *eventLoop) assignPartitions(t *topicState, records []delay.Outgoing, ms int64, now time.Time) {
	for i := range records {
		r := &records[i]
		size := recordSize(r)
		var p *partitionState
		if n := l.partitionOf(r, t.count); n >= t.count {
			l.ack(records[i:i+1], &forward.Error{Class: forward.Transient, Err: fmt.Errorf("partition %d does not exist: the topic has %d", n, t.count)}, false)
			continue
		} else if n >= 0 {
			p = t.parts[n]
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

func (l *eventLoop) refreshMetadata(t *topicState, now time.Time) {
	if now.Sub(t.requestedAt) >= minRefreshInterval {
		t.requestedAt = now
		l.metadata.refresh(t.name)
	}
}

// resumeTopic ends fail-fast.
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

// resumePartition also retries ambiguous batches at once and restarts the timeout.
func (l *eventLoop) resumePartition(p *partitionState, now time.Time) {
	p.failFast.err = nil
	if !p.failure.since.IsZero() {
		p.failure.since, p.failure.retryAt = now, time.Time{}
		l.schedule(p, now)
	}
}

// preconnect spares a topic's first records the connection setup.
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

func (l *eventLoop) handleMetadata(v metadataUpdate, now time.Time) {
	for id, addr := range v.nodes {
		l.updateNode(id, addr)
	}
	for i := range v.topics {
		tv := &v.topics[i]
		t := l.topics[tv.name]
		if t == nil && tv.err != nil {
			continue // keep no state for a failed Resolve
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

// handleAbsent fails a topic once its absence is confirmed. Ambiguous batches fail only after
// Patience, when no log is left that could hold them.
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

// failTopic fails the records that are certainly unwritten.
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
		l.log.Info("produce failed: records were not written", zap.String("topic", t.name), zap.Int("records", n), zap.Error(err.Err))
	}
	t.unassigned = nil
}

func (l *eventLoop) assignWaiting(t *topicState, now time.Time) {
	records := t.unassigned
	t.unassigned, t.lookupErr = nil, nil
	delete(l.waiting, t)
	l.assignPartitions(t, records, t.unassignedMS, now)
}

// scanTopic retries or times out a topic that waits for metadata.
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

func (l *eventLoop) updatePartitions(t *topicState, v *topicMetadata, now time.Time) {
	recreated := t.id != v.id && t.id != sarama.Uuid{} && v.id != sarama.Uuid{}
	if recreated {
		l.log.Info("topic was recreated", zap.String("topic", t.name))
	}
	count := len(v.parts)
	if v.id == t.id && v.id != (sarama.Uuid{}) {
		count = max(count, t.count) // a lower count is stale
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
		// Ignore an older epoch, unless the broker has no topic ids: then the topic may have been recreated,
		// and a stale leader costs only a retry.
		if pv := v.parts[i]; pv.epoch >= p.epoch || v.id == (sarama.Uuid{}) {
			p.epoch, p.unwritable = pv.epoch, pv.unwritable
			l.setLeader(p, l.nodes[pv.leader], now)
		}
	}
}

// resetLog handles a recreated topic. The sequence continues: stale metadata can make one new log look
// like several, and a reused sequence would be acknowledged without a write. If the broker requires 0,
// its error leads to a new identity.
func (p *partitionState) resetLog() { p.epoch, p.established, p.skipped = -1, false, 0 }

// setLeader resends batches in flight at once, because the old leader may never respond.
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
