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
	"delay-scheduler/kafka/internal/connection"
)

// DefaultTransactionTimeout is longer than a broker's restart, and no longer than the
// readers of a topic may be held up by a process that died.
const DefaultTransactionTimeout = 30 * time.Second

// How a call of Transact may end beside a forward.Error.
var (
	// ErrReplaced: another producer has begun with the transactional id. This is final; its
	// class is forward.Fatal.
	ErrReplaced = errors.New("another producer uses the transactional id")
	// ErrInDoubt: the commit was asked for and the answer is missing. All is written or
	// nothing; the group's offsets say which, once they can be read as stable.
	ErrInDoubt = errors.New("the transaction may or may not be committed")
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
		// Before, offsets in a transaction were taken from members that are none any more.
		errs = append(errs, fmt.Errorf("transactions need Kafka 2.5, and version %s is set: check kafka.version", v))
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

// Transactor writes records and stores offsets together, all or nothing. Nothing is what
// readers with read_committed and the group see of a transaction that is not committed.
//
// One goroutine makes one transaction after the other (transact_run.go), with the records
// written by a Producer. A producer gets through 120 to 180 transactions a second, so what
// is asked for while one is under way goes into the next one together. What fails there
// fails alone.
type Transactor struct {
	opts     TransactorOptions
	log      *zap.Logger
	metrics  *txnMetrics
	producer *Producer

	config      *sarama.Config
	lookup      *connection.Lookup
	coordinator *connection.Coordinator            // of the transactional id
	groups      map[string]*connection.Coordinator // whose offsets were stored; the goroutine's own

	state txnState // the goroutine's own

	ctx  context.Context //nolint:containedctx // the goroutine's own: stop ends it
	stop context.CancelCauseFunc
	wake chan struct{} // capacity 1
	done chan struct{} // closed when the goroutine is over

	mu     sync.Mutex // guards what follows
	queue  []*txnCall
	closed bool
}

// NewTransactor makes a transactor and begins to end what its transactional id has left
// open. It waits for no broker.
func NewTransactor(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*Transactor, error) {
	t, err := newTransactor(o, log, reg)
	if err == nil {
		go t.run()
	}
	return t, err
}

// newTransactor makes one whose goroutine is not started.
func newTransactor(o TransactorOptions, log *zap.Logger, reg prometheus.Registerer) (*Transactor, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("make transactor: %w", err)
	}
	log = log.Named("transactor")
	records, err := newProducer(o.Options, deliver, log, nil)
	if err != nil {
		return nil, err
	}
	records.loop.onWritten = reportPositions
	records.loop.transaction = newLoopTxn(o.ID)
	t := &Transactor{
		opts: o, log: log, metrics: newTxnMetrics(reg), producer: records,
		config: o.Config("transact"), groups: make(map[string]*connection.Coordinator),
		state: txnState{timeout: o.Timeout, id: noIdentity, stale: true},
		wake:  make(chan struct{}, 1), done: make(chan struct{}),
	}
	t.lookup = connection.NewLookup(t.config, o.Brokers)
	t.coordinator = &connection.Coordinator{Config: t.config, Kind: sarama.CoordinatorTransaction, Key: o.ID, Lookup: t.lookup}
	t.ctx, t.stop = context.WithCancelCause(context.Background())
	records.loop.start()
	return t, nil
}

// Transact writes records and stores offsets of a group in one transaction: all of it or
// nothing. Nil: committed. Either may be missing; nothing at all is nothing to do. It may
// be called from any number of goroutines. Nobody may change the bytes of the records
// afterwards. A Tag that is a *delay.Position receives where its record was written, or the
// zero value if the broker did not say; it is valid if the transaction is committed.
//
// Any error but ErrInDoubt says that nothing is written. It has a forward.Class, which says
// whether it helps to try again: Transient; UnknownTopic and NotAuthorized, when somebody
// has acted; TooLarge and Rejected never (a RecordError says which record); Fatal with
// another transactor only. Offsets that can never be stored give scheduler.ErrFenced,
// ErrGone or ErrMetadataTooLarge instead.
//
// When ctx ends before the commit is asked for, the error is its cause, and nothing is
// written; after that, as long as there is no answer, it is ErrInDoubt.
func (t *Transactor) Transact(ctx context.Context, records []delay.Outgoing, offsets GroupOffsets) error {
	c := newTxnCall(ctx, records, offsets)
	switch {
	case len(c.records)+len(c.offsets) == 0:
		return nil
	case len(c.offsets) > 0 && c.session.group == "":
		return &forward.Error{Class: forward.Rejected, Err: errors.New("offsets are given and no group")}
	}
	return t.call(c)
}

// Own waits until the transactional id is ours, and what it had left open has ended. From
// then on nobody else commits under it, so a group that only its owner writes to has stable
// offsets. The errors are those of Transact.
func (t *Transactor) Own(ctx context.Context) error {
	return t.call(newTxnCall(ctx, nil, GroupOffsets{}))
}

// call hands a call over and waits for its answer.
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
	return <-c.done // The goroutine has seen it as well, and does not make us wait.
}

// Close takes nothing more and waits for what was asked for. When ctx ends it aborts the
// transaction under way, which takes a second at most. The error says that one may be left
// open, until Timeout or until somebody begins with the id. It may be called more than once.
func (t *Transactor) Close(ctx context.Context) error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	connection.Signal(t.wake)
	select {
	case <-t.done:
	case <-ctx.Done():
		t.stop(ErrClosed)
		<-t.done
	}
	err := t.producer.Close(ctx)
	t.coordinator.Close()
	for _, c := range t.groups {
		c.Close()
	}
	t.lookup.Close()
	if t.state.open {
		err = errors.Join(err, fmt.Errorf("close transactor: a transaction of %q may still be open", t.opts.ID))
	}
	return err
}
