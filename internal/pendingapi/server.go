// Package pendingapi serves the pending and targets services over HTTP, as described in
// deadletter/api/openapi.yaml.
//
// Each request opens its own service and closes it. So an idle Server has no connection, no request
// shares one with forwarding, and the service's log lines carry the request's remote address.
package pendingapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/httpapi"
	"delay-scheduler/internal/pending"
	"delay-scheduler/internal/safejson"
	"delay-scheduler/internal/targets"
)

const base = "/v1"

// Paths returns the paths that a Server answers, each with everything below it.
func Paths() []string { return []string{base + "/pending", base + "/targets", base + "/openapi.yaml"} }

const (
	// A scan shares the scheduler's memory and processors, so it gets less than on the command line.
	scanCapacity  = pending.DefaultCapacity / 8
	scanParallel  = 2
	clientTimeout = 30 * time.Second
	// The timeouts free a slot whose client waits forever. Scans of millions of records take minutes.
	readTimeout    = 5 * time.Minute
	changeTimeout  = 30 * time.Minute
	targetsTimeout = time.Minute
)

var (
	errBusy     = errors.New("try again after Retry-After seconds")
	errStopping = errors.New("this process is stopping: retry on another one, or after it restarts")
	errSlow     = errors.New("the request timed out: check that Kafka is reachable, narrow the filter, or use the command line")
	errKafka    = errors.New("the request to Kafka failed")
)

var codes = httpapi.NewCodes(
	httpapi.NewCode("busy", http.StatusTooManyRequests, errBusy),
	httpapi.NewCode("unavailable", http.StatusServiceUnavailable, errStopping),
	httpapi.NewCode("slow", http.StatusServiceUnavailable, errSlow),
	httpapi.NewCode("unknown", http.StatusNotFound, pending.ErrNoRecord),
	httpapi.NewCode("old_members", http.StatusConflict, pending.ErrOldMembers),
	httpapi.NewCode("old_members", http.StatusConflict, targets.ErrOldMembers),
	httpapi.NewCode("request", http.StatusBadRequest, targets.ErrInvalid),
	httpapi.NewCode("brokers", http.StatusServiceUnavailable, errKafka),
)

type pendingService interface {
	List(context.Context, pending.Query, pending.Progress) (*pending.Listing, error)
	Show(context.Context, delay.Position, pending.Progress) (*pending.Detail, error)
	Stats(context.Context, pending.StatsQuery, pending.Progress) (*pending.Stats, error)
	Plan(context.Context, pending.Change, pending.Progress) (*pending.Plan, error)
	Apply(context.Context, *pending.Plan, func(pending.Result), pending.Progress) (pending.Summary, error)
	Close()
}

// Options configure a Server.
type Options struct {
	// Admits reports whether a request has the token. It is nil if no token is configured.
	Admits  func(*http.Request) bool
	OpenAPI []byte
}

// Server answers the requests below Paths.
type Server struct {
	http.Handler

	config      *config.Config
	options     Options
	log         *zap.Logger
	openPending func(*zap.Logger) (pendingService, error)

	// Reads and changes have separate slots, so that no reader can block a cancel or a pause.
	scans, changes, targetReads, targetChanges slots

	mu       sync.Mutex // guards the slots and the fields below
	stopped  bool
	cancels  map[*http.Request]context.CancelCauseFunc
	finished chan struct{} // closed when stopped is set and cancels is empty
}

// slots limits the concurrent requests of one kind.
type slots struct {
	kind        string
	used, limit int
}

// New returns a server. It does not connect.
func New(c *config.Config, o Options, log *zap.Logger) *Server {
	s := &Server{
		config: c, options: o, log: log.Named("api"),
		openPending: func(log *zap.Logger) (pendingService, error) {
			return pending.New(c, pending.Options{Capacity: scanCapacity, Parallel: scanParallel, Log: log})
		},
		scans: slots{kind: "scans", limit: 1}, changes: slots{kind: "changes of pending records", limit: 1},
		targetReads: slots{kind: "target listings", limit: 2}, targetChanges: slots{kind: "pauses and resumes", limit: 2},
		cancels: map[*http.Request]context.CancelCauseFunc{}, finished: make(chan struct{}),
	}
	s.Handler = httpapi.New(s.routes(), httpapi.Options{
		Base: base, Admits: o.Admits, Encode: safejson.Encode, ClientTimeout: clientTimeout, Codes: codes, ErrSlow: errSlow, Log: s.log,
	})
	return s
}

func (s *Server) routes() []httpapi.Route {
	get := func(path string, timeout time.Duration, answer func(*http.Request) (any, error)) httpapi.Route {
		return httpapi.Route{Method: http.MethodGet, Path: path, Answer: answer, Timeout: timeout}
	}
	post := func(path string, answer func(*http.Request) (any, error)) httpapi.Route {
		return httpapi.Route{Method: http.MethodPost, Path: path, Answer: answer, Timeout: changeTimeout, Changes: true}
	}
	return []httpapi.Route{
		get("/openapi.yaml", 0, func(*http.Request) (any, error) { return httpapi.YAML(s.options.OpenAPI), nil }),
		get("/pending", readTimeout, s.list),
		get("/pending/stats", readTimeout, s.stats),
		get("/pending/{topic}/{partition}/{offset}", readTimeout, s.show),
		post("/pending/cancel", s.cancel),
		post("/pending/reschedule", s.reschedule),
		post("/pending/release", s.release),
		get("/targets", targetsTimeout, s.listTargets),
		post("/targets/{topic}/pause", s.pause),
		post("/targets/{topic}/resume", s.resume),
	}
}

// Stop interrupts the running requests and refuses new ones. It does not wait.
func (s *Server) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped && len(s.cancels) == 0 {
		close(s.finished)
	}
	s.stopped = true
	for _, cancel := range s.cancels {
		cancel(errStopping)
	}
}

// Close stops the server and waits until ctx ends for changes to finish the batches that they have begun.
func (s *Server) Close(ctx context.Context) error {
	s.Stop()
	select {
	case <-s.finished:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.changes.used + s.targetChanges.used; n > 0 {
		return fmt.Errorf("%d changes are unfinished: check their outcome with scheduler pending list and scheduler targets list", n)
	}
	return nil
}

// acquire takes a slot. The context also ends when the server stops.
func (s *Server) acquire(r *http.Request, from *slots) (ctx context.Context, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.stopped:
		return nil, nil, errStopping
	case from.used == from.limit:
		return nil, nil, fmt.Errorf("this process is at its limit for concurrent %s (%d): %w", from.kind, from.limit, errBusy)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	from.used++
	s.cancels[r] = cancel
	return ctx, func() {
		cancel(nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		from.used--
		if delete(s.cancels, r); s.stopped && len(s.cancels) == 0 {
			close(s.finished)
		}
	}, nil
}

// call runs use in a slot, with a service of its own. A change is logged before its slot is
// released, so that Close waits for the line.
func call[S interface{ Close() }](s *Server, r *http.Request, from *slots, log *zap.Logger, open func(*zap.Logger) (S, error),
	use func(context.Context, S) (any, error),
) (answer any, err error) {
	ctx, release, err := s.acquire(r, from)
	if err == nil {
		defer release()
		var service S
		if service, err = open(log); err == nil {
			defer service.Close()
			answer, err = use(ctx, service)
			err = classify(ctx, err)
		}
	}
	if r.Method == http.MethodPost {
		logOutcome(log, answer, err)
	}
	return answer, err
}

// classify gives a service's error its code. Apart from invalid requests, the services fail only
// because of Kafka.
func classify(ctx context.Context, err error) error {
	switch _, invalid := errors.AsType[*pending.InvalidError](err); {
	case err == nil:
		return nil
	case invalid:
		return httpapi.Invalid(err)
	case errors.Is(context.Cause(ctx), context.Canceled):
		return fmt.Errorf("the client has disconnected: %w", err)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return httpapi.Mark(err, errKafka)
}
