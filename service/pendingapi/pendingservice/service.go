// Package pendingservice runs pending.Service, targets.Service and manage.Service inside a scheduler process, for the
// HTTP API and the console. It limits concurrent calls and their duration, withholds record data from
// untrusted callers, logs every change, and interrupts calls when the process stops.
//
// Each call opens and closes its own service, so a call's log lines name its caller. Calls share a bounded cache of progress
// records, and their admin requests use the connection pool of the process (setup.Admin).
package pendingservice

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/history"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/schedules/manage"
)

const (
	// scanCapacity and scanParallel limit the records in memory and the partitions read at once. They
	// are lower than on the command line, because a scan here shares the scheduler's memory and CPU.
	scanCapacity = pending.DefaultCapacity / 8
	scanParallel = 2

	// ReadTimeout limits one search, so that a caller who waits forever does not block others. Scans of
	// millions of records take minutes.
	ReadTimeout    = 5 * time.Minute
	changeTimeout  = 30 * time.Minute
	targetsTimeout = time.Minute

	// slotWait is how long a call from the console may queue at the concurrency limit. It is longer than a search of
	// ten million records takes.
	slotWait = 2 * time.Minute
	// maxWaiting is how many calls of one kind, such as searches, may queue behind the concurrency limit.
	maxWaiting = 16
	// pingTimeout is how long a call from the console waits for a broker before it reports that Kafka does not answer.
	pingTimeout = 5 * time.Second
)

// A Service returns these errors, and also passes on the errors of pending.Service and targets.Service.
var (
	ErrBusy     = errors.New("all slots are in use")
	ErrStopping = errors.New("this process is stopping: retry on another one, or after it restarts")
	ErrSlow     = errors.New("the request timed out: check that Kafka is reachable, narrow the filter, or use the command line")
	// ErrKafka marks every failure that is not the fault of the request. Test for it with errors.Is.
	ErrKafka = errors.New("the request to Kafka failed")
)

// Caller describes who makes a call and what they may see.
type Caller struct {
	Remote, Path string // the request's remote address and URL path, for the log
	// Trusted callers may see keys, names, headers and payloads.
	Trusted bool
	// Interactive is set for the console. Its calls queue at the concurrency limit instead of
	// getting ErrBusy at once, and fail within seconds if Kafka does not answer.
	Interactive bool
}

// Pending is the part of pending.Service that a Service uses.
type Pending interface {
	connection
	List(context.Context, pending.Query, pending.OnRead) (*pending.Listing, error)
	SearchSchedules(context.Context, pending.Filter, pending.CommandLine) *pending.Search[pending.Schedules]
	Show(context.Context, delay.Position, pending.OnRead) (*pending.Detail, error)
	NewKeySearch() (*pending.KeySearch, error)
	Stats(context.Context, pending.StatsQuery, pending.OnRead) (*pending.Stats, error)
	Export(context.Context, pending.ExportQuery, func(*pending.Exported) error, pending.OnRead) (pending.Basis, error)
	ReplayedRetries(ctx context.Context, since time.Time) (deadletter.WaitingRetries, error)
	Plan(context.Context, pending.Change, pending.OnRead) (*pending.Plan, error)
	Apply(context.Context, *pending.Plan, func(pending.Result), pending.OnRead) (pending.Summary, error)
}

type connection interface {
	Ping(context.Context) error
	Close()
}

// Service finds and changes pending records and pauses targets, for the API and the console. It is safe for
// concurrent use.
type Service struct {
	// OpenPending opens the connections for one call. Tests may replace it before the first call.
	OpenPending func(*zap.Logger) (Pending, error)
	// Lookups serve History. Set them before the first call.
	Lookups history.Lookups

	config *config.Config
	log    *zap.Logger

	// Reads and changes have separate concurrency limits, so that no reader can block a cancel or a pause.
	scans, changes, targetReads, targetChanges, holdReads, decisions, scheduleReads, scheduleChanges *slots

	mu       sync.Mutex // guards the fields below
	stopped  bool
	cancels  map[*context.CancelCauseFunc]struct{} // the cancel functions of all running and queued calls
	finished chan struct{}                         // closed when stopped is set and cancels is empty
}

// New returns a service. It does not connect.
func New(c *config.Config, log *zap.Logger) *Service {
	cache := &pending.Cache{}
	scheduleReads := newSlots("reads of schedules", 1, ReadTimeout) // setup.ScheduleSearchMemory allows for one.
	scheduleReads.brief.Store(true)
	return &Service{
		config: c, log: log.Named("api"),
		OpenPending: func(log *zap.Logger) (Pending, error) {
			return pending.New(c, pending.Options{Capacity: scanCapacity, Parallel: scanParallel, MaxCandidates: contentfilter.MaxCandidates, Cache: cache, Log: log})
		},
		scans: newSlots("scans", 1, ReadTimeout), changes: newSlots("changes of pending records", 1, changeTimeout),
		targetReads: newSlots("target listings", 2, targetsTimeout), targetChanges: newSlots("pauses and resumes", 2, changeTimeout),
		holdReads: newSlots("listings of holds", 2, targetsTimeout), decisions: newSlots("decisions on holds", 1, targetsTimeout),
		scheduleReads: scheduleReads, scheduleChanges: newSlots("changes of schedules", 1, ReadTimeout),
		cancels: map[*context.CancelCauseFunc]struct{}{}, finished: make(chan struct{}),
	}
}

// Stop interrupts the running calls and refuses new ones. It does not wait.
func (s *Service) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped && len(s.cancels) == 0 {
		close(s.finished)
	}
	s.stopped = true
	for cancel := range s.cancels {
		(*cancel)(ErrStopping)
	}
}

// Close stops the service. It waits until running changes have finished their current batches, or until ctx ends.
func (s *Service) Close(ctx context.Context) error {
	s.Stop()
	select {
	case <-s.finished:
	case <-ctx.Done():
	}
	if n := len(s.changes.used) + len(s.targetChanges.used) + len(s.decisions.used) + len(s.scheduleChanges.used); n > 0 {
		return fmt.Errorf("%d changes are unfinished: check their outcome with scheduler pending list, targets list, schedules list and offsets show", n)
	}
	return nil
}

// track registers a call and returns a context that also ends when the service stops. Close waits until done
// is called.
func (s *Service) track(ctx context.Context) (_ context.Context, done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return nil, nil, ErrStopping
	}
	ctx, cancel := context.WithCancelCause(ctx)
	s.cancels[&cancel] = struct{}{}
	return ctx, func() {
		cancel(nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.cancels, &cancel)
		if s.stopped && len(s.cancels) == 0 {
			close(s.finished)
		}
	}, nil
}

// call describes one operation: it opens a service of type S, uses it to get a result of type T, and closes it.
type call[S connection, T any] struct {
	Caller

	slots *slots
	log   *zap.Logger
	open  func(*zap.Logger) (S, error)
	use   func(context.Context, S) (T, error)
	minor bool // see slots.acquire
	// audit logs the result of a change. It is nil for a read-only call.
	audit func(*zap.Logger, T)
}

// run waits until the concurrency limit allows the call, and then makes the call. If the call changes
// anything, run logs the result. Service.Close waits for that log line too.
func (c call[S, T]) run(ctx context.Context, s *Service) (answer T, err error) {
	ctx, done, err := s.track(ctx)
	if err == nil {
		defer done()
		err = c.slots.acquire(ctx, c.Interactive, c.minor)
		if err == nil {
			defer c.slots.release()
			answer, err = c.connectAndUse(ctx)
		}
	}
	switch {
	case c.audit == nil:
	case err != nil:
		c.log.Warn("change request failed", zap.Error(err))
	default:
		c.audit(c.log, answer)
	}
	return answer, err
}

func (c call[S, T]) connectAndUse(ctx context.Context) (answer T, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.slots.timeout, ErrSlow)
	defer cancel()
	service, err := c.open(c.log)
	if err != nil {
		return answer, err
	}
	defer service.Close()
	if c.Interactive {
		err = ping(ctx, service)
	}
	if err == nil {
		answer, err = c.use(ctx, service)
	}
	return answer, classify(ctx, err)
}

func ping(ctx context.Context, c connection) error {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	err := c.Ping(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no broker answered within %v: %w", pingTimeout, err)
	}
	return err
}

// classify prepares a failed call's error for the caller. Unless the request was invalid or ctx has ended, it
// marks the error with ErrKafka, because pending.Service and targets.Service can fail in no other way.
func classify(ctx context.Context, err error) error {
	switch _, invalid := errors.AsType[*pending.InvalidError](err); {
	case err == nil, invalid, errors.Is(err, manage.ErrConflict):
		return err
	case errors.Is(context.Cause(ctx), context.Canceled):
		return fmt.Errorf("the client has disconnected: %w", err)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return httpapi.Mark(err, ErrKafka)
}
