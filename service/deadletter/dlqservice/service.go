// Package dlqservice connects package deadletter to Kafka, the incident store and HTTP: as a
// long-running Service, or for one command with OpenStore and OpenScan.
package dlqservice

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/lifecycle"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// Path is the prefix of the API's routes.
const Path = "/v1/dead-letters"

// Backoff between attempts to open the store.
const (
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// Service ingests dead letters into the incident store, sends alerts and serves the API. Its
// methods may be called while Run is running.
type Service struct {
	// FindRetries finds the replayed records that are being retried. Set it before Run. It may be nil.
	FindRetries deadletter.RetrySearch

	config *config.Config
	verify func(*http.Request) bool
	log    *zap.Logger

	current atomic.Pointer[components] // nil while the store is not open
	failure atomic.Pointer[string]     // why the store is not open
}

// New returns a service that is not running yet. verify checks an API request's token; it is
// nil if no token is configured.
func New(c *config.Config, verify func(*http.Request) bool, log *zap.Logger) *Service {
	return &Service{config: c, verify: verify, log: log}
}

// Run runs the service until ctx ends. Cancelling the second context, hurry, cuts the graceful shutdown short. Run
// keeps retrying while the store is unavailable, and returns any other error.
func (s *Service) Run(ctx, hurry context.Context) error {
	c, err := s.open(ctx)
	if c == nil {
		return err
	}
	s.current.Store(c)
	m := lifecycle.Membership{
		Name: setup.DLQGroup(s.config), Group: c.assigner, Drain: c.reader.Drain, DrainTimeout: s.config.Shutdown.DrainTimeout, Log: s.log,
	}
	err = m.Run(ctx, hurry)
	s.current.Store(nil)
	return errors.Join(err, c.closers.Close(hurry, s.log))
}

// Supervise restarts Run after an error, so that a scheduler in the same process keeps running.
func (s *Service) Supervise(ctx, hurry context.Context) {
	for ctx.Err() == nil {
		if err := s.Run(ctx, hurry); err != nil {
			s.failure.Store(new(err.Error()))
			s.log.Error("the DLQ service failed, restarting it", zap.Error(err))
		}
		wait.Sleep(ctx, maxBackoff)
	}
}

// open opens the store and builds the service's components, retrying with backoff. It returns nil, nil if ctx
// ends first.
func (s *Service) open(ctx context.Context) (*components, error) {
	for tries := 0; ctx.Err() == nil; tries++ {
		c, err := newComponents(ctx, s.config, s.verify, s.FindRetries, s.log)
		if err == nil {
			s.failure.Store(nil)
			return c, nil
		}
		if ctx.Err() == nil && !errors.Is(err, deadletter.ErrUnavailable) {
			return nil, err
		}
		s.failure.Store(new(err.Error()))
		wait.Sleep(ctx, wait.Backoff(minBackoff, maxBackoff, tries))
	}
	return nil, nil
}

// Troubles lists why the service is degraded.
func (s *Service) Troubles() (out []kafkaio.Trouble) {
	if why := s.failure.Load(); why != nil {
		out = append(out, kafkaio.Trouble{Reason: deadletter.DegradedStore, Detail: *why})
	}
	if c := s.current.Load(); c != nil {
		out = append(out, c.troubles()...)
	}
	return out
}

// CheckIngest implements deadletter.IngestChecker. If ctx ends before a new check does, it returns the previous status.
func (s *Service) CheckIngest(ctx context.Context) deadletter.IngestStatus {
	if c := s.current.Load(); c != nil {
		return c.ingest.status(ctx)
	}
	return deadletter.IngestStatus{State: deadletter.IngestFailing, Detail: s.notOpen().Error()}
}

// starting is why a service without a failure is not ready yet. The status of the group does not count it as a fault.
const starting = "starting"

// Ready reports whether dead letters can be ingested, and if not, why.
func (s *Service) Ready() (bool, string) {
	c := s.current.Load()
	why := s.failure.Load()
	switch {
	case why != nil:
		return false, *why
	case c == nil:
		return false, starting
	}
	return c.ready()
}

// Backend gives the console direct access to the DLQ service. It shares its running replays with the API.
type Backend struct {
	*dlqops.Operations
	deadletter.Browser
	deadletter.Drafter
	StoreID string // the id of the incident store, to detect processes that use different stores
}

// Backend returns the console's access to the store and replays, or deadletter.ErrUnavailable while the store is not
// open. Call it for each request, because the service may restart.
func (s *Service) Backend() (*Backend, error) {
	if c := s.current.Load(); c != nil {
		return c.backend, nil
	}
	return nil, s.notOpen()
}

// Backlog returns the number of open dead letters without waiting. The count is at most a few seconds old: while
// the store does not answer, Backlog returns an error instead.
func (s *Service) Backlog() (Backlog, error) {
	if c := s.current.Load(); c != nil {
		return c.backlog.get()
	}
	return Backlog{}, s.notOpen()
}

// StoreID returns the id of the incident store, or "" while the store is not open.
func (s *Service) StoreID() string {
	if c := s.current.Load(); c != nil {
		return c.backend.StoreID
	}
	return ""
}

// SharesStore reports whether other replicas can use the same store. With SQLite, each replica has its own.
func (s *Service) SharesStore() bool { return sqlitePath(s.config) == "" }

func (s *Service) notOpen() error {
	why := "the incident store is not open yet"
	if failure := s.failure.Load(); failure != nil {
		why = *failure
	}
	return httpapi.Mark(errors.New(why), deadletter.ErrUnavailable)
}

// ServeHTTP implements http.Handler.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c := s.current.Load(); c != nil {
		c.api.ServeHTTP(w, r)
		return
	}
	safejson.Respond(w, http.StatusServiceUnavailable, api.Problem{Code: "unavailable", Message: s.notOpen().Error()})
}

// Gather implements prometheus.Gatherer. The metrics reset when the service restarts.
func (s *Service) Gather() ([]*dto.MetricFamily, error) {
	if c := s.current.Load(); c != nil {
		return c.registry.Gather()
	}
	return nil, nil
}
