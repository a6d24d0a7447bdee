package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/forward"
	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/scheduler"
)

const (
	// transactPause is the first pause before a coordinator is asked again. It is short
	// because the usual reason is that it still writes the end of the transaction before.
	transactPause     = 2 * time.Millisecond
	transactPauseMost = 250 * time.Millisecond
)

// transactQuestion is one request. It returns what the answer says, and errors of the
// connection.
type transactQuestion func(*sarama.Broker) (sarama.KError, error)

// ask puts a question to a coordinator until it has an answer that stands, for as long as
// we are patient. lost says that a request may have been carried out without our knowing.
func (t *Transactor) ask(ctx context.Context, c *connection.Coordinator, question transactQuestion) (lost bool, err error) {
	limit, cancel := context.WithTimeout(ctx, t.opts.Patience)
	defer cancel()
	for backoff := transactPause; ; backoff = min(2*backoff, transactPauseMost) {
		var answer sarama.KError
		reached, err := c.Do(limit, connection.RequestTimeout, func(b *sarama.Broker) (err error) {
			answer, err = question(b)
			return err
		})
		if err == nil {
			err = connection.CodeError(answer)
			if connection.CoordinatorMoved(err) {
				c.Invalidate()
			}
		}
		lost = lost || reached && mayBeDone(err)
		if err == nil || !passes(err) {
			return lost, err
		}
		if !wait.Sleep(limit, backoff) {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			return lost, err
		}
	}
}

// transactVersion is the version of the requests to the transaction's coordinator.
func (t *Transactor) transactVersion() int16 {
	switch v := t.config.Version; {
	case v.IsAtLeast(sarama.V2_8_0_0):
		return 3
	case v.IsAtLeast(sarama.V2_7_0_0):
		return 2
	default:
		return 1
	}
}

// renew asks for an identity. With the present one: so the coordinator can tell us from a
// producer that was replaced. The first time it ends what our id has left open.
func (t *Transactor) renew(ctx context.Context) error {
	s := &t.state
	req := &sarama.InitProducerIDRequest{
		Version: 3, TransactionalID: &t.opts.ID, TransactionTimeout: t.opts.Timeout,
		ProducerID: s.id.id, ProducerEpoch: s.id.epoch,
	}
	if t.config.Version.IsAtLeast(sarama.V2_7_0_0) {
		req.Version = 4
	}
	var resp *sarama.InitProducerIDResponse
	_, err := t.ask(ctx, t.own, func(b *sarama.Broker) (_ sarama.KError, err error) {
		if resp, err = b.InitProducerID(req); err != nil {
			return 0, err
		}
		return resp.Err, nil
	})
	switch {
	case err == nil:
		s.id.id, s.id.epoch = resp.ProducerID, resp.ProducerEpoch
		s.id.generation++
		s.stale, s.used = false, time.Now()
		return nil
	case isProducerOver(err):
		return t.replaced(err)
	}
	return t.failure(err)
}

// end commits or aborts.
func (t *Transactor) end(ctx context.Context, commit bool) (lost bool, err error) {
	req := &sarama.EndTxnRequest{
		Version: t.transactVersion(), TransactionalID: t.opts.ID,
		ProducerID: t.state.id.id, ProducerEpoch: t.state.id.epoch, TransactionResult: commit,
	}
	return t.ask(ctx, t.own, func(b *sarama.Broker) (sarama.KError, error) {
		resp, err := b.EndTxn(req)
		if err != nil {
			return 0, err
		}
		return resp.Err, nil
	})
}

// begun notes when the coordinator's transaction began, once it has confirmed that.
func (s *transactState) begun(at time.Time) {
	if s.since.IsZero() {
		s.since = at.Round(0)
	}
}

// enlist adds partitions to the transaction, so that the producer may write to them.
func (t *Transactor) enlist(ctx context.Context, parts []*producePartition) error {
	req := &sarama.AddPartitionsToTxnRequest{
		Version: t.transactVersion(), TransactionalID: t.opts.ID,
		ProducerID: t.state.id.id, ProducerEpoch: t.state.id.epoch, TopicPartitions: make(map[string][]int32),
	}
	for _, p := range parts {
		req.TopicPartitions[p.topic.name] = append(req.TopicPartitions[p.topic.name], p.index)
	}
	var codes map[connection.TopicPartition]sarama.KError
	at := time.Now()
	t.state.open = true
	_, err := t.ask(ctx, t.own, func(b *sarama.Broker) (sarama.KError, error) {
		resp, err := b.AddPartitionsToTxn(req)
		if err != nil {
			return 0, err
		}
		codes = placeCodes(resp.Errors)
		for _, code := range codes {
			switch code {
			case sarama.ErrNoError, sarama.ErrUnknownTopicOrPartition, sarama.ErrTopicAuthorizationFailed, sarama.ErrOperationNotAttempted:
			default:
				return code, nil // It is the same for all of them.
			}
		}
		return sarama.ErrNoError, nil
	})
	if err != nil {
		return err
	}
	t.state.begun(at)
	loop := t.records.loop
	loop.inbox.post(func(now time.Time) { loop.enlisted(parts, codes, now) })
	return nil
}

func placeCodes(answer map[string][]*sarama.PartitionError) map[connection.TopicPartition]sarama.KError {
	codes := make(map[connection.TopicPartition]sarama.KError)
	for topic, partitions := range answer {
		for _, p := range partitions {
			codes[connection.TopicPartition{Topic: topic, Partition: p.Partition}] = p.Err
		}
	}
	return codes
}

// storeOffsets puts the offsets of the calls into the transaction.
func (t *Transactor) storeOffsets(ctx context.Context, calls []*transactCall) error {
	sessions := make(map[transactSession][]*transactCall)
	for _, c := range calls {
		if len(c.offsets) > 0 {
			sessions[c.session] = append(sessions[c.session], c)
		}
	}
	for s, of := range sessions {
		at := time.Now()
		t.state.open = true
		err := t.addGroup(ctx, s.group)
		if errors.Is(err, sarama.ErrGroupAuthorizationFailed) || errors.Is(err, sarama.ErrInvalidGroupId) {
			for _, c := range of {
				c.err = refusedGroup(s.group, err)
			}
			continue
		}
		if err == nil {
			t.state.begun(at)
			err = t.storeSession(ctx, s, of)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addGroup says that offsets of a group will follow.
func (t *Transactor) addGroup(ctx context.Context, group string) error {
	req := &sarama.AddOffsetsToTxnRequest{
		Version: t.transactVersion(), TransactionalID: t.opts.ID,
		ProducerID: t.state.id.id, ProducerEpoch: t.state.id.epoch, GroupID: group,
	}
	_, err := t.ask(ctx, t.own, func(b *sarama.Broker) (sarama.KError, error) {
		resp, err := b.AddOffsetsToTxn(req)
		if err != nil {
			return 0, err
		}
		return resp.Err, nil
	})
	return err
}

// storeSession hands the offsets of one membership to the group's coordinator. What that
// refuses is the calls' own trouble.
func (t *Transactor) storeSession(ctx context.Context, s transactSession, calls []*transactCall) error {
	req := &sarama.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: t.opts.ID, GroupID: s.group,
		ProducerID: t.state.id.id, ProducerEpoch: t.state.id.epoch,
		GenerationID: s.generation, MemberID: s.member, Topics: make(map[string][]*sarama.PartitionOffsetMetadata),
	}
	if s.instance != "" {
		req.GroupInstanceID = &s.instance
	}
	asked := 0
	for _, c := range calls {
		asked += len(c.offsets)
		for _, o := range c.offsets {
			req.Topics[o.Topic] = append(req.Topics[o.Topic], &sarama.PartitionOffsetMetadata{
				Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.Epoch.Number(), Metadata: &o.Metadata,
			})
		}
	}
	var codes map[connection.TopicPartition]sarama.KError
	_, err := t.ask(ctx, t.group(s.group), func(b *sarama.Broker) (sarama.KError, error) {
		codes = nil
		resp, err := b.TxnOffsetCommit(req)
		if err != nil {
			return 0, err
		}
		if codes = placeCodes(resp.Topics); len(codes) < asked {
			return 0, sarama.ErrIncompleteResponse
		}
		return worst(codes), nil
	})
	if err == nil || isProducerOver(err) || ctx.Err() != nil {
		return err
	}
	for _, c := range calls {
		c.err = c.offsetsRefused(codes, err)
	}
	return nil
}

// worst is the code that decides what becomes of a request: one that stands, else one that
// passes.
func worst(codes map[connection.TopicPartition]sarama.KError) sarama.KError {
	found := sarama.ErrNoError
	for _, code := range codes {
		if code != sarama.ErrNoError && (found == sarama.ErrNoError || !passes(code)) {
			found = code
		}
	}
	return found
}

// group finds or makes the way to a group's coordinator.
func (t *Transactor) group(name string) *connection.Coordinator {
	c := t.groups[name]
	if c == nil {
		c = &connection.Coordinator{Config: t.config, Key: name, Lookup: t.lookup}
		t.groups[name] = c
	}
	return c
}

// offsetsRefused is why a call's offsets were not stored; nil, if others are to blame.
func (c *transactCall) offsetsRefused(codes map[connection.TopicPartition]sarama.KError, last error) error {
	for _, o := range c.offsets {
		switch code, answered := codes[o.TopicPartition]; {
		case !answered:
			return refusedGroup(c.session.group, last)
		case code != sarama.ErrNoError && passes(code) == passes(last):
			return refusedOffset(o.TopicPartition, code)
		}
	}
	return nil
}

func refusedOffset(p connection.TopicPartition, code sarama.KError) error {
	var reason error
	switch connection.ClassifyCommit(code) {
	case connection.CommitFenced:
		reason = scheduler.ErrFenced
	case connection.CommitGone:
		reason = scheduler.ErrGone
	case connection.CommitTooLarge, connection.CommitSplit:
		reason = scheduler.ErrMetadataTooLarge
	case connection.CommitStored, connection.CommitRetry, connection.CommitDenied:
		return &forward.Error{Class: classify(code).class, Err: fmt.Errorf("store the offset of %s/%d: %w", p.Topic, p.Partition, code)}
	}
	return fmt.Errorf("store the offset of %s/%d: %w: %w", p.Topic, p.Partition, reason, code)
}

func refusedGroup(group string, err error) error {
	return &forward.Error{Class: classify(err).class, Err: fmt.Errorf("store offsets of group %q: %w", group, err)}
}

// refused takes an answer to the end of a transaction that stands, and decides what it
// means for what comes next. It is the only place that does.
func (t *Transactor) refused(err error) error {
	s := &t.state
	switch {
	case errors.Is(err, sarama.ErrInvalidTxnState), errors.Is(err, sarama.ErrInvalidProducerIDMapping), errors.Is(err, sarama.ErrUnknownProducerID):
		// There is no such transaction, or after a long time no such id. If somebody else has
		// begun with it since, renewing will tell.
		s.closed()
	case isProducerOver(err) && s.expired(time.Now()):
		// The brokers end what takes too long by fencing its epoch, with the next one. Somebody
		// who begins with the id while a transaction is open takes one more than that. So asking
		// to go on from the next epoch is refused if we were replaced.
		s.id.epoch++
		s.closed()
		return t.failure(fmt.Errorf("%w: %w", errExpired, err))
	case isProducerOver(err):
		return t.replaced(err)
	}
	return t.failure(err)
}

// expired says that the brokers had a transaction of ours and may have ended it.
func (s *transactState) expired(now time.Time) bool {
	return !s.since.IsZero() && now.Round(0).Sub(s.since) >= s.timeout
}

// replaced ends the transactor's work for good.
func (t *Transactor) replaced(err error) error {
	s := &t.state
	s.closed()
	s.fenced = &forward.Error{Class: forward.Fatal, Err: fmt.Errorf("transactional id %q: %w: %w", t.opts.ID, ErrReplaced, err)}
	return s.fenced
}
