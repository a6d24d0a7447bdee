package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/deadletter"
)

// whyTransactions returns why a replay must write to a target in transactions, or "".
func (o replayProducers) whyTransactions(ctx context.Context, target string) (string, error) {
	if o.exactlyOnce {
		return "delivery is exactly-once", nil
	}
	states, err := o.admin.DescribeTopics(ctx, target)
	if err != nil {
		return "", err
	}
	state := states[target]
	if state.Err != nil {
		return "", targetError(target, state.Err)
	}
	compacted, err := o.isCompacted(ctx, target)
	switch {
	case compacted:
		return whyCompacted, nil
	case state.Operations.Denies("READ"):
		return "this login lacks Read on it (see scheduler topics acls)", nil
	case errors.Is(err, connection.ErrForbidden):
		return "this login lacks DescribeConfigs on it, so it may be compacted (see scheduler topics acls)", nil
	}
	return "", err
}

const whyCompacted = "it is compacted"

// isCompacted reports whether compaction may delete a topic's records. It returns false on a service that describes no settings.
func (c clients) isCompacted(ctx context.Context, topic string) (bool, error) {
	configs, err := c.admin.TopicConfigs(ctx, topic)
	if err != nil && (ctx.Err() != nil || group.Unanswered(err) || errors.Is(err, connection.ErrForbidden)) {
		return false, err
	}
	return strings.Contains(configs[topic]["cleanup.policy"].Value, "compact"), nil
}

// fenceTimeout is how long Fence waits for a transaction coordinator, which a cluster may never have.
const fenceTimeout = 5 * time.Second

// Fence implements deadletter.Producer.
func (o *replayProducer) Fence(ctx context.Context) error {
	probe, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	err := o.admin.ProbeTransactions(probe, o.transactionalID, produce.DefaultTransactionTimeout)
	if err == nil || errors.Is(err, connection.ErrForbidden) {
		return nil // A login without the right cannot have begun a transaction.
	}
	const transactionLog = "__transaction_state"
	states, unknown := o.admin.DescribeTopics(ctx, transactionLog)
	if unknown == nil && states[transactionLog].Err != nil {
		return nil // Nothing shows that the cluster has transactions.
	}
	return err
}

// transact commits records and their checkpoint in one transaction. why is the reason for a transaction.
func (o *replayProducer) transact(ctx context.Context, records []delay.Outgoing, m deadletter.Checkpoint, why string) (err error) {
	if o.transactor == nil {
		o.transactor, err = produce.NewTransactor(produce.TransactorOptions{
			Options: o.options, ID: o.transactionalID,
			// The transaction timeout must be longer than one slow produce request.
			Timeout: max(produce.DefaultTransactionTimeout, 2*o.options.ProduceTimeout),
		}, o.log, nil)
		if err != nil {
			return err
		}
	}
	err = o.transactor.Transact(ctx, records, produce.GroupOffsets{Group: o.group, Offsets: o.checkpoints.offsets(m.Partition, m.Below, m.Text())})
	if err == nil {
		o.checkpoints.last[m.Partition] = m
		return nil
	}
	if !errors.Is(err, produce.ErrInDoubt) {
		err = fmt.Errorf("%w (%s needs transactions, because %s)", err, records[0].Topic, why)
	}
	for i := range records {
		*positionOf(&records[i]) = delay.Position{}
	}
	return err
}

// targetError marks a failed lookup of a target that only an operator can fix.
func targetError(target string, err error) error {
	switch {
	case errors.Is(err, connection.ErrForbidden):
		return fmt.Errorf("%w: %w", deadletter.ErrStuck, acl.Missing(acl.Write, acl.Topic, target))
	case errors.Is(err, connection.ErrUnknownTopic):
		return fmt.Errorf("%w: %s does not exist", deadletter.ErrStuck, target)
	}
	return err
}
