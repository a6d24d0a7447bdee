package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// minTxnBackoff is the first pause before a coordinator request is retried. It is short, because the coordinator is
	// usually just finishing the previous transaction.
	minTxnBackoff = 2 * time.Millisecond
	maxTxnBackoff = 250 * time.Millisecond
)

// txnRequest sends one request to a coordinator. It returns the response and its error code, or a transport error.
type txnRequest func(*sarama.Broker) (any, sarama.KError, error)

// send sends a request to a coordinator, and retries it until the retry timeout (Options.Patience). The result ambiguous is
// true if the coordinator may have applied an attempt that returned an error.
func (d *txnDriver) send(ctx context.Context, c *connection.Coordinator, send txnRequest) (ambiguous bool, err error) {
	limit, cancel := wait.WithTimeout(ctx, d.opts.Patience)
	defer cancel()
	var busy error // set if the last response said that the coordinator is busy
	for tries := 0; ; tries++ {
		var answer sarama.KError
		reached, err := c.Do(limit, connection.RequestTimeout, func(b *sarama.Broker) (response any, err error) {
			response, answer, err = send(b)
			return response, err
		})
		interrupted := err != nil && limit.Err() != nil
		if err == nil {
			err = c.Check(answer)
		}
		if reached && mayHaveSucceeded(err) {
			ambiguous = true
			d.producer.loop.transaction.repeated.Store(true)
		}
		if err == nil || !isRetriable(err) {
			return ambiguous, err
		}
		switch {
		case interrupted && busy != nil:
			err = busy // Report the busy coordinator rather than our own timeout.
		case answer == sarama.ErrConcurrentTransactions, errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable): // also from the lookup
			busy = err
		default:
			busy = nil
		}
		if !wait.Sleep(limit, wait.Backoff(minTxnBackoff, maxTxnBackoff, tries)) {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			return ambiguous, err
		}
	}
}

func (d *txnDriver) txnVersion() int16 {
	switch v := d.handle.Config.Version; {
	case v.IsAtLeast(sarama.V2_8_0_0):
		return 3
	case v.IsAtLeast(sarama.V2_7_0_0):
		return 2
	default:
		return 1
	}
}

// renewIdentity gets a new producer epoch. It sends the current epoch, so that the coordinator can reject a fenced producer.
// The first call ends any transaction of the transactional id's previous owner.
func (d *txnDriver) renewIdentity(ctx context.Context) error {
	s := &d.state
	req := &sarama.InitProducerIDRequest{
		Version: 3, TransactionalID: &d.opts.ID, TransactionTimeout: d.opts.Timeout,
		ProducerID: s.id.id, ProducerEpoch: s.id.epoch,
	}
	if d.handle.Config.Version.IsAtLeast(sarama.V2_7_0_0) {
		req.Version = 4
	}
	var resp *sarama.InitProducerIDResponse
	_, err := d.send(ctx, d.coordinator, func(b *sarama.Broker) (_ any, _ sarama.KError, err error) {
		if resp, err = b.InitProducerID(req); err != nil {
			return nil, 0, err
		}
		// sarama lowers the version for a broker before Kafka 2.5. Such a broker accepts offsets from fenced group members, so
		// refuse it.
		if req.Version < 3 {
			return resp, sarama.ErrUnsupportedVersion, nil
		}
		return resp, resp.Err, nil
	})
	switch {
	case err == nil:
		s.id.id = resp.ProducerID
		s.id.epoch = resp.ProducerEpoch
		s.id.generation++
		s.stale = false
		s.renewed = time.Now()
		loop := d.producer.loop
		loop.transaction.repeated.Store(false)
		loop.inbox.post(loop.topics.forgetAll)
		return nil
	case isFenced(err):
		return d.fence(err)
	case errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable):
		err = fmt.Errorf("no transaction coordinator is available: check that there are enough brokers for transaction.state.log.replication.factor and transaction.state.log.min.isr: %w", err)
	}
	return d.classified(err)
}

func (d *txnDriver) endTxn(ctx context.Context, commit bool) (ambiguous bool, err error) {
	req := &sarama.EndTxnRequest{
		Version: d.txnVersion(), TransactionalID: d.opts.ID,
		ProducerID: d.state.id.id, ProducerEpoch: d.state.id.epoch, TransactionResult: commit,
	}
	return d.send(ctx, d.coordinator, func(b *sarama.Broker) (any, sarama.KError, error) {
		resp, err := b.EndTxn(req)
		if err != nil {
			return nil, 0, err
		}
		return resp, resp.Err, nil
	})
}

// addPartitions adds partitions to the transaction. The caller posts the returned function to the event loop, which then
// starts writing to the partitions.
func (d *txnDriver) addPartitions(ctx context.Context, parts []*partitionState) (added func(time.Time), err error) {
	req := &sarama.AddPartitionsToTxnRequest{
		Version: d.txnVersion(), TransactionalID: d.opts.ID,
		ProducerID: d.state.id.id, ProducerEpoch: d.state.id.epoch, TopicPartitions: make(map[string][]int32),
	}
	for _, p := range parts {
		req.TopicPartitions[p.topic.name] = append(req.TopicPartitions[p.topic.name], p.index)
	}
	var codes map[connection.TopicPartition]sarama.KError
	at := time.Now()
	d.state.open = true
	_, err = d.send(ctx, d.coordinator, func(b *sarama.Broker) (any, sarama.KError, error) {
		resp, err := b.AddPartitionsToTxn(req)
		if err != nil {
			return nil, 0, err
		}
		codes = partitionCodes(resp.Errors)
		for _, code := range codes {
			switch code {
			case sarama.ErrNoError, sarama.ErrUnknownTopicOrPartition, sarama.ErrTopicAuthorizationFailed, sarama.ErrOperationNotAttempted:
			default:
				return resp, code, nil // This error concerns the whole request, not one partition.
			}
		}
		return resp, sarama.ErrNoError, nil
	})
	if err != nil {
		return nil, err
	}
	d.state.markBegun(at)
	return func(now time.Time) { d.producer.loop.handleAdded(parts, codes, now) }, nil
}

func partitionCodes(answer map[string][]*sarama.PartitionError) map[connection.TopicPartition]sarama.KError {
	codes := make(map[connection.TopicPartition]sarama.KError)
	for topic, partitions := range answer {
		for _, p := range partitions {
			codes[connection.TopicPartition{Topic: topic, Partition: p.Partition}] = p.Err
		}
	}
	return codes
}

func (d *txnDriver) addGroup(group string) txnRequest {
	req := &sarama.AddOffsetsToTxnRequest{
		Version: d.txnVersion(), TransactionalID: d.opts.ID,
		ProducerID: d.state.id.id, ProducerEpoch: d.state.id.epoch, GroupID: group,
	}
	return func(b *sarama.Broker) (any, sarama.KError, error) {
		resp, err := b.AddOffsetsToTxn(req)
		if err != nil {
			return nil, 0, err
		}
		return resp, resp.Err, nil
	}
}

// commitOffsets sends TxnOffsetCommit. It returns the partitions' error codes from the last response, if
// there was one.
func (d *txnDriver) commitOffsets(ctx context.Context, s membership, offsets []txnOffset) (codes map[connection.TopicPartition]sarama.KError, err error) {
	req := &sarama.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: d.opts.ID, GroupID: s.group,
		ProducerID: d.state.id.id, ProducerEpoch: d.state.id.epoch,
		GenerationID: s.generation, MemberID: s.member, Topics: make(map[string][]*sarama.PartitionOffsetMetadata),
	}
	if s.instance != "" {
		req.GroupInstanceID = &s.instance
	}
	for _, o := range offsets {
		req.Topics[o.Topic] = append(req.Topics[o.Topic], &sarama.PartitionOffsetMetadata{
			Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.Epoch.Number(), Metadata: &o.Metadata,
		})
	}
	_, err = d.send(ctx, d.group(s.group), func(b *sarama.Broker) (any, sarama.KError, error) {
		codes = nil
		resp, err := b.TxnOffsetCommit(req)
		if err != nil {
			return nil, 0, err
		}
		codes = partitionCodes(resp.Topics)
		if len(codes) < len(offsets) {
			return nil, 0, sarama.ErrIncompleteResponse
		}
		if code := worst(codes); code != sarama.ErrUnknownTopicOrPartition || !d.producer.loop.transaction.pooled {
			return resp, code, nil
		}
		return resp, sarama.ErrNoError, nil // Do not retry committing an offset for an unknown topic, which would delay the whole transaction.
	})
	return codes, err
}

// worst returns one of the error codes, and prefers a permanent one to a retriable one.
func worst(codes map[connection.TopicPartition]sarama.KError) sarama.KError {
	found := sarama.ErrNoError
	for _, code := range codes {
		if code != sarama.ErrNoError && (found == sarama.ErrNoError || !isRetriable(code)) {
			found = code
		}
	}
	return found
}

func (d *txnDriver) group(name string) *connection.Coordinator {
	c := d.groups[name]
	if c == nil {
		c = &connection.Coordinator{Handle: d.handle, Key: name}
		d.groups[name] = c
	}
	return c
}

// offsetsError returns the error for this Transact call after a failed TxnOffsetCommit, or nil if another call caused the failure.
func (c *txnCall) offsetsError(codes map[connection.TopicPartition]sarama.KError, last error) error {
	for _, o := range c.offsets {
		switch code, answered := codes[o.TopicPartition]; {
		case !answered:
			return groupError(c.session.group, last)
		case code != sarama.ErrNoError && isRetriable(code) == isRetriable(last):
			return offsetError(o.TopicPartition, code)
		}
	}
	return nil
}

func offsetError(p connection.TopicPartition, code sarama.KError) error {
	var reason error
	switch connection.ClassifyCommit(code) {
	case connection.CommitFenced:
		reason = kafkaio.ErrFenced
	case connection.CommitGone:
		reason = kafkaio.ErrGone
	case connection.CommitTooLarge, connection.CommitSplit:
		reason = kafkaio.ErrMetadataTooLarge
	case connection.CommitStored, connection.CommitRetry, connection.CommitDenied:
		return &kafkaio.Error{Class: classify(code).class, Err: fmt.Errorf("store the offset of %s/%d: %w", p.Topic, p.Partition, code)}
	}
	return fmt.Errorf("store the offset of %s/%d: %w: %w", p.Topic, p.Partition, reason, code)
}

func groupError(group string, err error) error {
	return &kafkaio.Error{Class: classify(err).class, Err: fmt.Errorf("store offsets of group %q: %w", group, err)}
}
