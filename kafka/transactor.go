package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/produce"
)

// DefaultTransactionTimeout is the default of TransactorOptions.Timeout.
const DefaultTransactionTimeout = produce.DefaultTransactionTimeout

var (
	// ErrReplaced means that another producer took over the transactional id. Its class is
	// forward.Fatal.
	ErrReplaced = produce.ErrReplaced
	// ErrInDoubt means that a transaction's commit was requested, but its outcome is unknown.
	// To learn the outcome, read the group's committed offsets once the transaction has ended.
	ErrInDoubt = produce.ErrInDoubt
)

// TransactorOptions configure a Transactor.
type TransactorOptions struct {
	// ProducerOptions configure the writes. Its field Linger is ignored, and Patience also limits retries at the coordinator.
	ProducerOptions
	// ID is the transactional id. Taking it aborts the previous owner's open transaction and
	// fences that owner, so it must be unique to a process and stable across restarts.
	ID string
	// Timeout is how long a transaction may stay open before the brokers abort it. Until then it blocks
	// read_committed consumers of its topics. Default: 30 s.
	Timeout time.Duration
}

func (o TransactorOptions) forTransactor() produce.TransactorOptions {
	return produce.TransactorOptions{Options: o.forProducer(), ID: o.ID, Timeout: o.Timeout}
}

// GroupOffsets are the offsets that a transaction commits for a consumer group.
type GroupOffsets struct {
	Group string
	// Member, Instance and Generation identify the group member that read the records; Instance is empty for a dynamic member.
	// The transaction fails if that membership is stale. Leave all three empty for a group without members.
	Member     string
	Instance   string
	Generation int32
	// Offsets are the offsets to commit, by topic and partition.
	Offsets map[string]map[int32]Committed
}

func (o GroupOffsets) forTransactor() produce.GroupOffsets {
	offsets := make(map[string]map[int32]connection.Committed, len(o.Offsets))
	for topic, partitions := range o.Offsets {
		offsets[topic] = make(map[int32]connection.Committed, len(partitions))
		for p, c := range partitions {
			offsets[topic][p] = connection.Committed{Offset: c.Offset, Metadata: c.Metadata}
		}
	}
	return produce.GroupOffsets{Group: o.Group, Member: o.Member, Instance: o.Instance, Generation: o.Generation, Offsets: offsets}
}

// RecordError says which record of a Transact call was rejected, and why.
type RecordError struct {
	Index int
	Err   *forward.Error
	// Others are further rejected records of the call.
	Others []*RecordError
}

func (e *RecordError) Error() string { return fmt.Sprintf("record %d: %v", e.Index, e.Err) }
func (e *RecordError) Unwrap() error { return e.Err }

func newRecordError(from *produce.RecordError) *RecordError {
	e := &RecordError{Index: from.Index, Err: from.Err}
	for _, other := range from.Others {
		e.Others = append(e.Others, newRecordError(other))
	}
	return e
}

// Transactor writes records and commits offsets atomically. Concurrent calls share a
// transaction; if one is rejected, the others are retried without it.
type Transactor produce.Transactor

// NewTransactor returns a transactor, which takes over the transactional id in the background.
func NewTransactor(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*Transactor, error) {
	t, err := produce.NewTransactor(o.forTransactor(), log, reg)
	return (*Transactor)(t), err
}

// Transact commits records and offsets in one transaction. Either may be empty. It is safe for concurrent use. The records'
// bytes must not be changed afterwards. If the transaction commits, a Tag of type *delay.Position holds its record's
// position, or zero if the broker gave none.
//
// Any error except ErrInDoubt means that nothing was committed. The error's forward.Class says when a retry can succeed:
//
//   - Transient: at any time.
//   - UnknownTopic, NotAuthorized: after an operator's fix.
//   - Fatal: with a new Transactor.
//   - TooLarge, Rejected: never (see RecordError).
//
// Offsets that can never be committed give scheduler.ErrFenced, ErrGone or ErrMetadataTooLarge instead.
//
// If ctx ends before the commit is requested, the error is its cause. If ctx ends after that, the error is ErrInDoubt.
func (t *Transactor) Transact(ctx context.Context, records []delay.Outgoing, offsets GroupOffsets) error {
	err := (*produce.Transactor)(t).Transact(ctx, records, offsets.forTransactor())
	if rejected, ok := errors.AsType[*produce.RecordError](err); ok {
		return newRecordError(rejected)
	}
	return err
}

// Own takes over the transactional id: it waits until earlier owners are fenced and their transaction has ended.
// If only this id commits a group's offsets, no earlier commit can change them afterwards. Errors are as for Transact.
func (t *Transactor) Own(ctx context.Context) error { return (*produce.Transactor)(t).Own(ctx) }

// Close rejects new calls and waits for running ones. When ctx ends it aborts the transaction, within a
// second. An error means that a transaction may stay open until it times out or the id gets a new owner.
// Close is idempotent.
func (t *Transactor) Close(ctx context.Context) error { return (*produce.Transactor)(t).Close(ctx) }
