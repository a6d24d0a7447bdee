package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/retry"
)

type retryTransactor struct {
	transactor      *produce.Transactor
	group, instance string
}

var _ retry.Transactor = (*retryTransactor)(nil)

// transactionalID returns the configured transactional id, or else the group id plus the InstanceID or a random
// suffix. A random id has a cost: a transaction that a crash left open blocks consumers until it times out.
func (o RetryConsumerOptions) transactionalID() string {
	own := cmp.Or(o.InstanceID, rand.Text())
	return cmp.Or(o.TransactionalID, o.Group+"-"+own)
}

// Transact implements retry.Transactor.
func (t *retryTransactor) Transact(ctx context.Context, records []delay.Outgoing, s kafkaio.Session, c kafkaio.Commit) error {
	of := s.(*group.Session) // This package created the group, so the type is known.
	err := t.transactor.Transact(ctx, records, produce.GroupOffsets{
		Group: t.group, Member: of.Member, Instance: t.instance, Generation: of.Generation,
		Offsets: map[string]map[int32]connection.Committed{c.Topic: {c.Partition: {Offset: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch}}},
	})
	return transactError(ctx, err)
}

func transactError(ctx context.Context, err error) error {
	var rejected *kafkaio.RecordError
	var refused *kafkaio.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, produce.ErrInDoubt) && ctx.Err() == nil:
		// The caller did not cancel, so the commit's outcome is unknown because the producer was fenced or closed. The
		// producer cannot recover from either, so the error is fatal.
		return fmt.Errorf("%w: %w: %w", retry.ErrUncertain, retry.ErrFatal, err)
	case errors.Is(err, produce.ErrInDoubt):
		return fmt.Errorf("%w: %w", retry.ErrUncertain, err)
	case errors.As(err, &rejected):
		return rejected
	case errors.As(err, &refused):
		return retry.ProduceError(refused, false)
	}
	return err
}
