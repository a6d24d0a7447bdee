// Package pendingapi serves a pendingservice.Service over HTTP, as described in
// service/deadletter/api/openapi.yaml. It has no state.
package pendingapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
	"delay-scheduler/service/targets"
	"delay-scheduler/service/verdict"
)

const (
	base          = "/v1"
	clientTimeout = 30 * time.Second
)

// Paths returns the path prefixes that a Server handles.
func Paths() []string {
	return []string{base + "/pending", base + "/history", base + "/targets", base + "/schedules", base + "/group", base + "/openapi.yaml"}
}

var codes = httpapi.NewCodes(
	httpapi.NewCode("busy", http.StatusTooManyRequests, pendingservice.ErrBusy),
	httpapi.NewCode("unavailable", http.StatusServiceUnavailable, pendingservice.ErrStopping),
	httpapi.NewCode("slow", http.StatusServiceUnavailable, pendingservice.ErrSlow),
	httpapi.NewCode("unknown", http.StatusNotFound, pending.ErrNoRecord),
	httpapi.NewCode("unknown", http.StatusNotFound, verdict.ErrNoMember),
	httpapi.NewCode("progress", http.StatusConflict, pending.ErrUnknownState),
	httpapi.NewCode("request", http.StatusBadRequest, targets.ErrInvalid),
	httpapi.NewCode("request", http.StatusBadRequest, manage.ErrInvalid),
	httpapi.NewCode("unknown", http.StatusNotFound, manage.ErrNotFound),
	httpapi.NewCode("conflict", http.StatusConflict, manage.ErrConflict),
	httpapi.NewCode("brokers", http.StatusServiceUnavailable, pendingservice.ErrKafka),
)

// Options configure a Server.
type Options struct {
	// Admits reports whether a request has the API's access token. It is nil if no token is configured.
	Admits  func(*http.Request) bool
	OpenAPI []byte
	// Group returns the merged status reports of the group's members, and whether this process can reach the brokers.
	Group func(context.Context) (*status.View, monitor.Contact)
}

// Server serves the HTTP API for the group, pending records and targets, under the prefixes that Paths returns.
type Server struct {
	http.Handler

	service *pendingservice.Service
	options Options
}

// New returns the HTTP API of a service.
func New(service *pendingservice.Service, o Options, log *zap.Logger) *Server {
	s := &Server{service: service, options: o}
	s.Handler = httpapi.New(s.routes(), httpapi.Options{
		Base: base, Admits: o.Admits, Encode: safejson.Encode, ClientTimeout: clientTimeout, Codes: codes, ErrSlow: pendingservice.ErrSlow, Log: log.Named("api"),
	})
	return s
}

// routes returns the API's routes. They have no timeouts, because the service applies its own.
func (s *Server) routes() []httpapi.Route {
	route := func(method, path string, answer func(*http.Request) (any, error)) httpapi.Route {
		return httpapi.Route{Method: method, Path: path, Changes: method == http.MethodPost, Answer: func(r *http.Request) (any, error) {
			v, err := answer(r)
			return v, translate(err)
		}}
	}
	return []httpapi.Route{
		route(http.MethodGet, "/openapi.yaml", func(*http.Request) (any, error) { return httpapi.YAML(s.options.OpenAPI), nil }),
		route(http.MethodGet, "/group", s.group),
		route(http.MethodGet, "/history", s.history),
		route(http.MethodGet, "/pending", s.list),
		route(http.MethodGet, "/pending/stats", s.stats),
		route(http.MethodGet, "/pending/export", s.export),
		route(http.MethodGet, "/pending/{topic}/{partition}/{offset}", s.show),
		route(http.MethodPost, "/pending/cancel", s.cancel),
		route(http.MethodPost, "/pending/reschedule", s.reschedule),
		route(http.MethodPost, "/pending/release", s.release),
		route(http.MethodGet, "/targets", s.listTargets),
		route(http.MethodPost, "/targets/{topic}/pause", s.pause),
		route(http.MethodPost, "/targets/{topic}/resume", s.resume),
		route(http.MethodGet, "/schedules", s.listSchedules),
		route(http.MethodPost, "/schedules/pause", s.selectionAction(manage.Pause)),
		route(http.MethodPost, "/schedules/resume", s.selectionAction(manage.Resume)),
		route(http.MethodPost, "/schedules/delete", s.selectionAction(manage.Delete)),
		route(http.MethodPost, "/schedules/{topic}", s.applySchedules),
		route(http.MethodGet, "/schedules/{topic}/{name}", s.showSchedule),
		route(http.MethodPost, "/schedules/{topic}/{name}/pause", s.scheduleAction(manage.Pause)),
		route(http.MethodPost, "/schedules/{topic}/{name}/resume", s.scheduleAction(manage.Resume)),
		route(http.MethodPost, "/schedules/{topic}/{name}/trigger", s.triggerSchedule),
		route(http.MethodPost, "/schedules/{topic}/{name}/delete", s.deleteSchedule),
	}
}

// caller returns who sent a request and whether they may see record data. Any required access token has already been checked.
func (s *Server) caller(r *http.Request) pendingservice.Caller {
	return pendingservice.Caller{Remote: r.RemoteAddr, Path: r.URL.Path, Trusted: s.options.Admits != nil || httpapi.Local(r)}
}

// translate marks a service error with its API error code, and adds the fix that applies to an HTTP client.
func translate(err error) error {
	switch _, invalid := errors.AsType[*pending.InvalidError](err); {
	case invalid:
		return httpapi.Invalid(err)
	case errors.Is(err, pendingservice.ErrBusy):
		return fmt.Errorf("%w: try again after Retry-After seconds", err)
	case errors.Is(err, pendingservice.ErrUntrusted):
		return httpapi.Mark(fmt.Errorf("%w: set http.token_file, and send the token as Authorization: Bearer TOKEN", err), httpapi.ErrNoToken)
	}
	return err
}
