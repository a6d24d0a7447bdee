package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/instance"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// ErrFencedInstance means that another process has joined with our instance id.
var ErrFencedInstance = errors.New("another process uses the same group.instance_id")

var (
	errTopicsChanged = errors.New("the topics have changed")
	errStopping      = errors.New("leaving the group")
)

const (
	minRejoinBackoff = 100 * time.Millisecond
	maxRejoinBackoff = 2 * time.Second
	// backoffResetAfter is how long the member must stay in a generation for the backoff between joins to be reset.
	backoffResetAfter = 5 * time.Second
)

// Group is a consumer group membership; it reads no records. When a generation begins, it calls Quiesce and then
// Assign on its kafkaio.Handler. When the generation ends, it calls Release. The calls are never concurrent.
type Group struct {
	opts      Options
	handler   kafkaio.Handler
	log       *zap.Logger
	metrics   *metrics
	client    *saramaClient
	committer *committer
	view      coordinatorView
	status    statusTracker

	// handlerMu serializes calls to the handler and guards the fields below.
	handlerMu sync.Mutex
	current   *Session // the session whose partitions the handler has, or nil
	active    bool     // true between the handler's Assign and Release
	quiesced  bool     // the handler has been told to stop sending (Quiesce), and has no new assignment yet
	stopping  bool
	// transacting is the session with transactions that the handler was given. It is used only under exactly-once delivery.
	transacting TransactionalSession

	// Only Run, and the sarama callbacks that Run waits for, use the fields below, so they need no lock.
	running         context.Context      //nolint:containedctx // Run's, for sarama's callbacks
	failover        *runningFailover     // that of the current or last generation; may be nil
	group           sarama.ConsumerGroup // nil before the first join and after leaving
	errorsDone      chan struct{}
	derived         *instance.Lock  // the instance id that this process chose for itself, or nil if none is in use
	prepared        bool            // prepareFirstJoin has run
	member          string          // our member id; "" during a join, which may change it
	subscribed      subscription    // the topics of the current join
	topicsChanged   <-chan struct{} // closed when the pairs of Options.AnnounceTopics have changed
	consumeEnd      context.CancelCauseFunc
	watchDone       chan struct{}
	fenceWatch      sync.WaitGroup
	idling          bool // the warning that no topic matches has been logged
	coverageChecked bool
	leaveTimeout    time.Duration
	leaveTimer      *time.Timer // limits the wait for brokers during shutdown
	cause           error       // why the last session ended
	began           time.Time
}

// New returns a group member. It does not connect yet.
func New(o Options, h kafkaio.Handler, log *zap.Logger, reg prometheus.Registerer) (*Group, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	o.Options = o.WithClient()
	g := &Group{opts: o, handler: h, log: log.Named("group").With(zap.String("group", o.ID)), metrics: newMetrics(reg)}
	g.status.session = o.SessionTimeout
	g.leaveTimeout = defaultLeaveTimeout
	if _, err := newAnnouncement(o.Announce); err != nil {
		return nil, fmt.Errorf("configure group %s: %w", o.ID, err)
	}
	client, err := newSaramaClient(o.Options, o.saramaConfig(), o.ID, g.reportBrokerError, g.onNewGeneration)
	if err != nil {
		return nil, fmt.Errorf("configure the group's client: %w", err)
	}
	client.strategy.divideTopics = o.DivideTopics
	g.client = client
	g.status.lastResponse = client.coordinator.LastResponse
	g.committer = &committer{
		coordinator: &connection.Coordinator{Handle: o.Open(connection.Delivery), Key: o.ID, Own: o.Config("commit")},
		group:       o.ID, instance: o.instance(), budget: o.commitBudget(),
		log: g.log, metrics: g.metrics,
	}
	g.view = coordinatorView{&connection.Coordinator{Handle: o.Open(connection.Delivery), Key: o.ID}}
	return g, nil
}

// Run stays in the group until ctx ends or an error occurs that rejoining cannot fix.
func (g *Group) Run(ctx context.Context) error {
	g.committer.start()
	ctx, cancel := g.opts.Client.UntilReplaced(ctx)
	g.running = ctx
	interrupted := make(chan struct{})
	go func() {
		defer close(interrupted)
		<-ctx.Done()
		g.interrupt()
	}()
	var err error
	if g.awaitTransactions(ctx) {
		err = g.loop(ctx)
	}
	cancel()
	if cause := context.Cause(ctx); errors.Is(cause, connection.ErrClusterReplaced) {
		err = cause
	}
	<-interrupted
	g.failover.stop()
	g.endTransactions()
	g.view.Handle.Close()
	g.leave()
	g.releaseID()
	g.committer.close()
	g.committer.coordinator.Handle.Close()
	_ = g.client.Close() // A failure to close loses nothing.
	g.status.left(err)
	return err
}

func (g *Group) loop(ctx context.Context) error {
	failures := 0
	for ctx.Err() == nil {
		view, err := g.awaitTopics(ctx)
		if err != nil {
			return nil //nolint:nilerr // ctx has ended, which is a planned stop
		}
		newGroup := g.prepareFirstJoin(ctx)
		if newGroup && g.awaitPermission(ctx) {
			continue // The topics and the group may have changed meanwhile.
		}
		if g.opts.BeforeJoin != nil {
			g.opts.BeforeJoin(ctx, newGroup)
		}
		if err := g.announce(view); err != nil || ctx.Err() != nil {
			return err
		}
		err = g.runGeneration(ctx, view)
		if g.abandonID(err) {
			continue
		}
		if fatal := g.fatal(err); fatal != nil {
			return fatal
		}
		if !g.began.IsZero() && time.Since(g.began) > backoffResetAfter {
			failures = 0
		}
		if err == nil || ctx.Err() != nil || errors.Is(err, errTopicsChanged) {
			continue
		}
		g.reportJoinError(g.explain(err))
		wait.Sleep(ctx, wait.Jitter(wait.Backoff(minRejoinBackoff, maxRejoinBackoff, failures)))
		failures++
	}
	return nil
}

// awaitPermission waits until Options.MayCreate lets the member join, or ctx ends. It reports whether the member was refused.
func (g *Group) awaitPermission(ctx context.Context) (refused bool) {
	for g.opts.MayCreate != nil {
		err := g.opts.MayCreate(ctx)
		if err == nil || ctx.Err() != nil {
			break
		}
		refused = true
		g.reportJoinError(err)
		wait.Sleep(ctx, minRejoinBackoff)
	}
	return refused
}

// runGeneration joins once and stays for one generation. A rebalance is not an error.
func (g *Group) runGeneration(ctx context.Context, view subscription) error {
	if err := g.open(); err != nil {
		return err
	}
	ctx, g.consumeEnd = context.WithCancelCause(ctx)
	defer g.consumeEnd(nil)
	g.subscribed = view
	g.cause = nil
	g.began = time.Time{}
	g.member = ""
	g.client.begin()
	if g.isStopping() {
		// Check for a shutdown only after client.begin, which replaces the client's context and so discards an earlier
		// cancellation.
		return errStopping
	}
	probing, stop := context.WithCancel(ctx)
	probed := make(chan struct{})
	go func() {
		defer close(probed)
		g.client.probeCoordinator(probing, g.logSlowJoin())
	}()
	err := g.group.Consume(ctx, view.topics(), (*saramaHandler)(g))
	stop()
	<-probed
	if g.leaveTimer != nil {
		g.leaveTimer.Stop()
		g.leaveTimer = nil
	}
	if g.cause != nil {
		// Return the error that we recorded, because sarama does not return the error that ended the session.
		return g.cause
	}
	if errors.Is(err, sarama.ErrRebalanceInProgress) {
		return nil // A new rebalance began during Setup.
	}
	return err
}

// fatal returns the error that ends Run if rejoining cannot fix err, and otherwise nil.
func (g *Group) fatal(err error) error {
	if errors.Is(err, sarama.ErrFencedInstancedId) {
		return fmt.Errorf("%w %q: give every process of group %q its own: %w", ErrFencedInstance, g.opts.InstanceID, g.opts.ID, err)
	}
	return nil
}

func (g *Group) explain(err error) error {
	switch {
	case errors.Is(err, sarama.ErrInvalidSessionTimeout):
		return fmt.Errorf("session timeout %v is outside the broker's group.min.session.timeout.ms to group.max.session.timeout.ms: change group.session_timeout: %w", g.opts.SessionTimeout, err)
	case errors.Is(err, sarama.ErrInconsistentGroupProtocol):
		return fmt.Errorf("group %q is in use by consumers with an incompatible protocol: choose another group.id: %w", g.opts.ID, err)
	case errors.Is(err, sarama.ErrGroupAuthorizationFailed):
		return fmt.Errorf("not authorized to join group %q: grant Read on the group, or choose another group.id: %w", g.opts.ID, err)
	}
	return connection.Simplify(err)
}

func (g *Group) reportJoinError(err error) {
	if g.status.setJoinError(err) {
		g.log.Warn("not in the group, trying again", zap.Error(err))
	}
}

// reportBrokerError logs the start of a broker outage, or its end if err is nil.
func (g *Group) reportBrokerError(err error) {
	switch was := g.status.setBrokerError(err); {
	case was == nil && err != nil:
		g.log.Warn("group coordinator or metadata request failed, retrying", zap.Error(err))
	case was != nil && err == nil:
		g.log.Info("the group coordinator is reachable again")
	}
}

// open creates sarama's consumer group if needed. An existing one is reused, which keeps the member id.
func (g *Group) open() error {
	if g.group != nil {
		return nil
	}
	g.client.config.Consumer.Group.InstanceId = g.instanceID()
	group, err := sarama.NewConsumerGroupFromClient(g.opts.ID, g.client)
	if err != nil {
		return fmt.Errorf("create the consumer group: %w", err)
	}
	g.client.strategy.assigned = nil // a new member has no previous assignment
	g.group = group
	g.errorsDone = make(chan struct{})
	go func(done chan struct{}) {
		defer close(done)
		for err := range group.Errors() {
			g.log.Debug("sarama consumer group error", zap.Error(err))
		}
	}(g.errorsDone)
	return nil
}

// closeGroup closes sarama's consumer group, which sends LeaveGroup if the member is dynamic.
func (g *Group) closeGroup() error {
	err := g.group.Close()
	<-g.errorsDone
	g.group = nil
	return err
}

func (g *Group) joining() bool {
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	return !g.active
}

// logSlowJoin returns a function that reports whether the member is still joining the group. On its first true result, the
// function logs that a join may have to wait for a crashed member's session to expire, so that the wait does not look like a hang.
func (g *Group) logSlowJoin() func() bool {
	logged := false
	return func() bool {
		joining := g.joining()
		if joining && !logged {
			logged = true
			g.log.Info("still joining the group: after a crash this lasts until the crashed member's session expires", zap.Duration("session_timeout", g.opts.SessionTimeout))
		}
		return joining
	}
}

func (g *Group) isStopping() bool {
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	return g.stopping
}

// Status returns the current state of the membership.
func (g *Group) Status() Status { return g.status.get() }
