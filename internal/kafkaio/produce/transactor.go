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
	"delay-scheduler/forward"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
)

// DefaultTransactionTimeout is the default of TransactorOptions.Timeout. It outlasts a broker restart, and bounds how long a
// crashed producer's open transaction blocks consumers.
const DefaultTransactionTimeout = 30 * time.Second

// Package kafka exports and documents these errors.
var (
	ErrReplaced = errors.New("another producer uses the transactional id")
	ErrInDoubt  = errors.New("the transaction may or may not be committed")
)

// TransactorOptions mirrors kafka.TransactorOptions, which documents the fields.
type TransactorOptions struct {
	Options
	ID      string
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

// GroupOffsets mirrors kafka.GroupOffsets, which documents the fields.
type GroupOffsets struct {
	Group      string
	Member     string
	Instance   string
	Generation int32
	Offsets    map[string]map[int32]connection.Committed
}

// Transactor implements kafka.Transactor.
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

// Transact implements kafka.Transactor.Transact.
func (t *Transactor) Transact(ctx context.Context, records []delay.Outgoing, offsets GroupOffsets) error {
	c := newTxnCall(ctx, records, offsets)
	switch {
	case len(c.records)+len(c.offsets) == 0:
		return nil
	case len(c.offsets) > 0 && c.session.group == "":
		return &forward.Error{Class: forward.Rejected, Err: errors.New("offsets have no group: set GroupOffsets.Group")}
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
		return &forward.Error{Class: forward.Transient, Err: ErrClosed}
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

// Close implements kafka.Transactor.Close.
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
