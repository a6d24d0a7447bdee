package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// DefaultTransactionTimeout is the default of TransactorOptions.Timeout. It outlasts a broker restart, and bounds how long a
// crashed producer's open transaction blocks consumers.
const DefaultTransactionTimeout = 30 * time.Second

var (
	// ErrReplaced means that another producer took over the transactional id. Its class is kafkaio.Fatal.
	ErrReplaced = errors.New("another producer uses the transactional id")
	// ErrInDoubt means that a transaction's commit was requested, but its outcome is unknown.
	// To learn the outcome, read the group's committed offsets once the transaction has ended.
	ErrInDoubt = errors.New("the transaction may or may not be committed")
)

// TransactorOptions configure a Transactor.
type TransactorOptions struct {
	// Options configure the writes. Its field Linger is ignored, and Patience also limits retries at the coordinator.
	Options
	// ID is the transactional id. Taking it aborts the previous owner's open transaction and
	// fences that owner, so it must be unique to a process and stable across restarts.
	ID string
	// Timeout is how long a transaction may stay open before the brokers abort it. Until then it blocks
	// read_committed consumers of its topics. Default: 30 s.
	Timeout time.Duration
}

func (o TransactorOptions) withDefaults() TransactorOptions {
	o.Options = o.Options.withDefaults()
	o.Linger = 0
	o.Timeout = cmp.Or(o.Timeout, DefaultTransactionTimeout)
	return o
}

func (o TransactorOptions) validate() error {
	errs := []error{o.Options.validate()}
	if o.ID == "" {
		errs = append(errs, errors.New("no transactional id is given"))
	}
	if o.Timeout < time.Second {
		errs = append(errs, fmt.Errorf("transaction timeout %v is below 1s", o.Timeout))
	}
	if v, err := o.ProtocolVersion(); err == nil && !v.IsAtLeast(sarama.V2_5_0_0) {
		// Brokers before Kafka 2.5 accept transactional offsets from fenced group members. The error names the oldest
		// version that the configuration accepts.
		errs = append(errs, fmt.Errorf("version %s is too old for exactly-once: set kafka.version to 2.8 or later", v))
	}
	return errors.Join(errs...)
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
	Offsets map[string]map[int32]connection.Committed
}

// Transactor writes records and commits offsets atomically. Concurrent calls share a
// transaction; if one is rejected, the others are retried without it.
type Transactor struct {
	*txnDriver // used only by the goroutine of Transactor.run
	log        *zap.Logger
	name       string // the transactional id

	ctx  context.Context //nolint:containedctx // stop cancels it
	stop context.CancelCauseFunc
	wake chan struct{} // capacity 1
	done chan struct{} // closed when run returns

	mu     sync.Mutex // guards the fields below
	queue  []*txnCall
	closed bool
}

// NewTransactor starts a transactor without waiting for a broker.
func NewTransactor(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*Transactor, error) {
	t, err := newTransactor(o, log, reg)
	if err == nil {
		go t.run()
	}
	return t, err
}

func newTransactor(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*Transactor, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("create transactor: %w", err)
	}
	o.Options.Options = o.WithClient()
	log = log.Named("transactor")
	records, err := newProducer(o.Options, deliver, log, nil)
	if err != nil {
		return nil, err
	}
	records.loop.acks.onWritten = reportPositions
	t := &Transactor{txnDriver: newTxnDriver(o, records, newTxnMetrics(reg)), log: log, name: o.ID, wake: make(chan struct{}, 1), done: make(chan struct{})}
	t.ctx, t.stop = context.WithCancelCause(context.Background())
	records.loop.start()
	return t, nil
}

// Transact commits records and offsets in one transaction. Either may be empty. It is safe for concurrent use. The records'
// bytes must not be changed afterwards. If the transaction commits, a Tag of type *delay.Position holds its record's
// position, or zero if the broker gave none.
//
// Any error except ErrInDoubt means that nothing was committed. The error's kafkaio.Class says when a retry can succeed:
//
//   - Transient: at any time.
//   - UnknownTopic, NotAuthorized: after an operator's fix.
//   - Fatal: with a new Transactor.
//   - TooLarge, Rejected: never (see kafkaio.RecordError).
//
// Offsets that can never be committed give kafkaio.ErrFenced, ErrGone or ErrMetadataTooLarge instead.
//
// If ctx ends before the commit is requested, the error is its cause. If ctx ends after that, the error is ErrInDoubt.
func (t *Transactor) Transact(ctx context.Context, records []delay.Outgoing, offsets GroupOffsets) error {
	c := newTxnCall(ctx, records, offsets)
	switch {
	case len(c.records)+len(c.offsets) == 0:
		return nil
	case len(c.offsets) > 0 && c.session.group == "":
		return &kafkaio.Error{Class: kafkaio.Rejected, Err: errors.New("offsets have no group: set GroupOffsets.Group")}
	}
	return t.nameACL(t.call(c), offsets.Group)
}

// Own waits until earlier owners of the transactional id are fenced and their transaction has ended.
func (t *Transactor) Own(ctx context.Context) error {
	return t.nameACL(t.call(newTxnCall(ctx, nil, GroupOffsets{})), "")
}

func (t *Transactor) nameACL(err error, group string) error {
	err = connection.Needs(err, acl.Read, acl.Group, group)
	return connection.Needs(err, acl.Write, acl.TransactionalID, t.name)
}

func (t *Transactor) call(c *txnCall) error {
	if !t.enqueue(c) {
		return &kafkaio.Error{Class: kafkaio.Transient, Err: ErrClosed}
	}
	select {
	case err := <-c.done:
		return err
	case <-c.ctx.Done():
	}
	if t.withdraw(c) {
		return fmt.Errorf("wait for a transaction: %w", context.Cause(c.ctx))
	}
	return <-c.done // These records are already in a transaction, whose result will arrive soon after the cancellation.
}

// Close rejects new calls and waits for running ones. When ctx ends it aborts the transaction, within a
// second. An error means that a transaction may stay open until it times out or the id gets a new owner.
// Close is idempotent.
func (t *Transactor) Close(ctx context.Context) error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	wait.Signal(t.wake)
	select {
	case <-t.done:
	case <-ctx.Done():
		t.stop(ErrClosed)
		<-t.done
	}
	return t.disconnect(ctx)
}
