package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

const (
	// offsetRequestBytes is the initial size limit of a TxnOffsetCommit request. It is below the broker's
	// message size limit.
	offsetRequestBytes = 256 << 10
	// offsetsHeadStart is the longest that a transaction's first Produce request waits for its TxnOffsetCommit to finish.
	// A broker verifies both requests with the transaction coordinator, but only one at a time. If they arrived together, it would
	// reject one, which would then be retried after a backoff.
	offsetsHeadStart = 10 * time.Millisecond
)

// ErrCallFailed means that a transaction was aborted because a record or offset of at least one Call was rejected.
// Each Call without an error of its own may be retried.
var ErrCallFailed = errors.New("a record or offset was refused")

var errOutOfTime = fmt.Errorf("%w: %w", errTooSlow, kafkaio.ErrBatchTooSlow)

// Call is the records and the offset that one source partition contributes to a transaction.
type Call struct {
	kafkaio.Commit
	// Records are the records to write. Their tags must be distinct and comparable.
	Records []delay.Outgoing
	// Refusals is nil if no record was rejected. Otherwise Refusals[i] is the error of Records[i], or nil.
	Refusals []*kafkaio.Error
	// Err is why the offset was rejected, or nil. kafkaio.ErrGone means that one broker reports the source topic as deleted.
	// That broker's metadata may be stale, so the caller must confirm the deletion.
	Err error
	// InUse means that a connection of this or an earlier transaction may still read Records; see kafkaio.Ack.Released.
	InUse bool
}

// Failed reports whether a record or the offset was refused.
func (c *Call) Failed() bool { return c.Err != nil || c.Refusals != nil }

// Member identifies the consumer group member that commits a transaction's offsets. Brokers reject the offsets of a stale member.
type Member struct {
	Group, ID, Instance string
	Generation          int32
}

// Txn is an open transaction of a Pool.
type Txn struct {
	// BeforeOffsets, if set, makes Commit send the offsets after the records are acknowledged. It is called in between, and its
	// error aborts the transaction.
	BeforeOffsets func(context.Context) error

	pool  *Pool
	slot  *slot
	began time.Time
}

// Commit writes the records and offset of each Call, and commits the transaction. Each source partition may appear at most once.
// Any error except ErrInDoubt means that nothing was stored.
func (x *Txn) Commit(ctx context.Context, m Member, calls []*Call) error {
	s := x.slot
	err := x.prepare(ctx, m, calls)
	if err != nil {
		s.metrics.aborted.Inc()
	} else {
		err = x.commit(ctx)
	}
	x.pool.release(s, err == nil)
	return err
}

// prepare writes the records and offsets without committing.
func (x *Txn) prepare(ctx context.Context, m Member, calls []*Call) error {
	s := x.slot
	ctx, cancel := context.WithDeadlineCause(ctx, x.began.Add(s.opts.Timeout*3/4), errOutOfTime)
	defer cancel()
	write := x.writeTogether
	if x.BeforeOffsets != nil {
		write = x.writeOffsetsLast
	}
	err := write(ctx, membership{group: m.Group, member: m.ID, instance: m.Instance, generation: m.Generation}, calls)
	switch {
	case err != nil:
		return x.pool.client.explain(fmt.Errorf("transaction of %q: %w", s.opts.ID, err))
	case slices.ContainsFunc(calls, (*Call).Failed):
		return ErrCallFailed
	}
	return nil
}

// writeTogether saves time: a second goroutine sends the offsets and checks the source topics' ids while the records are written.
func (x *Txn) writeTogether(ctx context.Context, m membership, calls []*Call) error {
	s := x.slot
	sent := make(chan struct{})
	stored := make(chan error, 1)
	go func() {
		err := s.storeOffsets(ctx, m, calls)
		close(sent)
		if err == nil {
			err = s.checkTopicIDs(ctx, m.group, calls)
		}
		stored <- err
	}()
	err := x.pool.write(ctx, s, calls, sent)
	other := <-stored
	if err == nil {
		err = other
	}
	return err
}

func (x *Txn) writeOffsetsLast(ctx context.Context, m membership, calls []*Call) error {
	err := x.pool.write(ctx, x.slot, calls, nil)
	if err != nil || slices.ContainsFunc(calls, (*Call).Failed) {
		return err
	}
	if err := x.BeforeOffsets(ctx); err != nil {
		return err
	}
	if err := x.slot.storeOffsets(ctx, m, calls); err != nil {
		return err
	}
	return x.slot.checkTopicIDs(ctx, m.group, calls)
}

// commit repeats the commit request until the outcome is known, for at most the transaction timeout.
func (x *Txn) commit(ctx context.Context) error {
	s := x.slot
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	call := newTxnCall(context.Background(), nil, GroupOffsets{})
	s.state.committing = newPendingCommit([]*txnCall{call}, x.began)
	for {
		err := s.commit(ctx)
		if err == nil {
			return <-call.done
		}
		if !wait.Sleep(ctx, minTxnBackoff) {
			return fmt.Errorf("%w: %w", ErrInDoubt, err)
		}
	}
}

// Probe tests whether records would be accepted: it writes them in a transaction under a spare transactional id, and aborts.
// It returns each record's error by index, or nil if no record was rejected.
func (p *Pool) Probe(ctx context.Context, records []delay.Outgoing) ([]*kafkaio.Error, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.client.opts.Timeout*3/4, errTooSlow)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	s, err := p.take(ctx, p.forProbe)
	if err != nil {
		return nil, err
	}
	defer p.release(s, false)
	s.state.stale = true
	call := &Call{Records: records}
	err = p.write(ctx, s, []*Call{call}, nil)
	return call.Refusals, p.client.explain(err)
}

// write produces the records of each Call and sets Call.Refusals. A returned error concerns the whole transaction.
// The channel offsets, if not nil, is closed when the transaction's offsets have been sent.
func (p *Pool) write(ctx context.Context, s *slot, calls []*Call, offsets <-chan struct{}) error {
	n := 0
	for _, c := range calls {
		n += len(c.Records)
	}
	if n == 0 {
		return nil
	}
	loop := s.producer.loop
	id := s.state.id
	done := s.acks.expect(n)
	failures := p.client.writability.changes.Load()
	outdated := failures != s.failures
	s.failures = failures
	loop.inbox.post(func(now time.Time) {
		loop.beginTxn(id, nil)
		for name, t := range loop.topics.byName {
			loop.topics.resume(name, now)
			if outdated {
				t.count = 0 // Make the topic's records wait for new metadata.
			}
		}
		loop.acceptCalls(calls, time.Now())
	})
	err := s.awaitAcks(ctx, done, offsets)
	if err != nil {
		loop.inbox.post(func(time.Time) { loop.discardTxn(err) })
		<-done
	}
	for _, c := range calls {
		c.InUse = c.InUse || s.acks.anyInUse()
	}
	// Set Call.Refusals for the failed records, even if the transaction timed out. Otherwise the caller would retry those
	// records, and they would abort every later transaction too.
	if failed := s.acks.takeFailed(); len(failed) > 0 && (err == nil || errors.Is(err, errTooSlow)) {
		return p.blame(s, calls, failed)
	}
	return err
}

// acceptCalls puts the records of each Call into batches. Doing that in one step of the event loop lets one
// AddPartitionsToTxn request name all their partitions.
func (l *eventLoop) acceptCalls(calls []*Call, now time.Time) {
	for _, c := range calls {
		for rest := c.Records; len(rest) > 0; {
			run := 1
			for run < len(rest) && rest[run].Topic == rest[0].Topic {
				run++
			}
			l.accept(rest[0].Topic, rest[:run], now.UnixMilli(), now)
			rest = rest[run:]
		}
	}
}

// awaitAcks waits for the records' acknowledgements. Meanwhile it adds each partition to the transaction before its first batch.
// It gives up if no record is acknowledged within stalledAfter, unless a broker is throttling.
func (s *slot) awaitAcks(ctx context.Context, done, offsets <-chan struct{}) error {
	loop := s.producer.loop
	tick := time.NewTicker(stalledAfter / 10)
	defer tick.Stop()
	left := s.acks.left()
	since := time.Now()
	for {
		select {
		case <-done:
			return nil
		case parts := <-loop.transaction.add:
			added, err := s.addPartitions(ctx, parts)
			if err != nil {
				return err
			}
			if offsets != nil {
				select {
				case <-offsets:
				case <-time.After(offsetsHeadStart):
				}
				offsets = nil
			}
			loop.inbox.post(added)
		case <-ctx.Done():
			return loop.withQuota(context.Cause(ctx), time.Now())
		case now := <-tick.C:
			if n := s.acks.left(); n != left || loop.anyThrottled(now) {
				left = n
				since = now
			} else if now.Sub(since) >= stalledAfter {
				return fmt.Errorf("%w: no acknowledgement for %v", errTooSlow, stalledAfter)
			}
		}
	}
}

// blame stores each failed record's error in Call.Refusals. If the records failed because the transactional id is fenced or
// not authorized, blame returns that error instead.
func (p *Pool) blame(s *slot, calls []*Call, failed map[any]*kafkaio.Error) error {
	for _, err := range failed {
		if isFenced(err.Err) || errors.Is(err.Err, sarama.ErrTransactionalIDAuthorizationFailed) {
			return err.Err
		}
	}
	var last *kafkaio.Error
	for _, c := range calls {
		for i := range c.Records {
			err := failed[c.Records[i].Tag]
			if err == nil {
				continue
			}
			if err != last {
				p.client.writability.suspect(s, c.Records[i].Topic, err)
				last = err
			}
			if err.Class == kafkaio.Fatal { // The broker lost our sequence numbers; a new producer epoch repairs that.
				err = &kafkaio.Error{Class: kafkaio.Transient, Err: err.Err, Part: err.Part}
			}
			if c.Refusals == nil {
				c.Refusals = make([]*kafkaio.Error, len(c.Records))
			}
			c.Refusals[i] = err
		}
	}
	return nil
}

// storeOffsets sends the calls' offsets, and sets Call.Err for those that are rejected. It may run concurrently with
// Pool.write, because they set different fields.
func (s *slot) storeOffsets(ctx context.Context, m membership, calls []*Call) (err error) {
	for err == nil && len(calls) > 0 {
		var offsets []txnOffset
		size := 0
		for _, c := range calls {
			const fixed = 14 // partition, offset, epoch
			size += fixed + len(c.Topic) + len(c.Metadata)
			if size > s.offsetBytes && len(offsets) > 0 {
				break
			}
			offsets = append(offsets, txnOffset{
				connection.TopicPartition{Topic: c.Topic, Partition: c.Partition},
				connection.Committed{Offset: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch},
			})
		}
		var codes map[connection.TopicPartition]sarama.KError
		codes, err = s.commitOffsets(ctx, m, offsets)
		switch {
		case errors.Is(err, sarama.ErrInvalidCommitOffsetSize) && len(offsets) > 1:
			s.offsetBytes = min(s.offsetBytes, size) / 2
			err = nil
			continue
		case len(codes) >= len(offsets):
			err = refuseOffsets(calls[:len(offsets)], codes)
		}
		calls = calls[len(offsets):]
	}
	return err
}

// refuseOffsets sets Call.Err for offsets that were permanently rejected. It returns a retriable error code,
// if there is one.
func refuseOffsets(calls []*Call, codes map[connection.TopicPartition]sarama.KError) (err error) {
	for _, c := range calls {
		p := connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}
		switch code := codes[p]; connection.ClassifyCommit(code) {
		case connection.CommitStored:
		case connection.CommitRetry:
			err = connection.CodeError(code)
		case connection.CommitFenced, connection.CommitGone, connection.CommitTooLarge, connection.CommitSplit, connection.CommitDenied:
			c.Err = offsetError(p, code)
		}
	}
	return err
}

// checkTopicIDs fails the calls whose source topic was deleted or recreated. Brokers cannot check that,
// because an offset commit has only the topic's name.
func (s *slot) checkTopicIDs(ctx context.Context, group string, calls []*Call) error {
	if len(calls) == 0 {
		return nil // A request without topics would return all topics.
	}
	var names []string
	for _, c := range calls {
		names = append(names, c.Topic)
	}
	slices.Sort(names)
	req := sarama.NewMetadataRequest(s.handle.Config.Version, slices.Compact(names))
	topics := make(map[string]connection.TopicState)
	_, err := s.send(ctx, s.group(group), func(b *sarama.Broker) (any, sarama.KError, error) {
		resp, err := b.GetMetadata(req)
		if err != nil {
			return nil, 0, err
		}
		for _, t := range resp.Topics {
			topics[t.Name] = connection.TopicState{ID: offset.TopicID(t.Uuid), Err: connection.CodeError(t.Err)}
		}
		return resp, sarama.ErrNoError, nil
	})
	for _, c := range calls {
		if err == nil && c.Err == nil && topics[c.Topic].Deleted(c.TopicID) {
			c.Err = offsetError(connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}, sarama.ErrUnknownTopicOrPartition)
		}
	}
	return err
}
