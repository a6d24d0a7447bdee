package testclock

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/http/httpapi"
)

// Path is the prefix of the routes.
const Path = "/v1/dev"

const clientTimeout = 30 * time.Second

// ErrUnavailable means that the scheduler is starting or stopping.
var ErrUnavailable = errors.New("the scheduler is not running")

// API is what the routes need.
type API struct {
	Clock     *Clock
	Advance   func(context.Context, Step) (*Result, error)
	Advertise func(address string) error
	// Admits reports whether a request has a valid token.
	Admits func(*http.Request) bool
	Log    *zap.Logger
}

// StepRequest is the body of POST /v1/dev/advance. It has exactly one field.
type StepRequest struct {
	By string `json:"by,omitempty"`
	To string `json:"to,omitempty"`
}

// Handler returns the routes under Path.
func (a API) Handler() http.Handler {
	return httpapi.New([]httpapi.Route{
		{Method: http.MethodGet, Path: "/clock", Answer: func(r *http.Request) (any, error) { return a.Clock.Read(), httpapi.NoQuery(r) }},
		{Method: http.MethodPost, Path: "/advance", Answer: a.advance, Changes: true},
		{Method: http.MethodPut, Path: "/advertise", Answer: a.advertise, Changes: true, Status: http.StatusNoContent},
	}, httpapi.Options{
		Base: Path, Admits: a.Admits, Encode: safejson.Encode, ClientTimeout: clientTimeout, ErrSlow: ErrUnavailable, Log: a.Log,
		Codes: httpapi.NewCodes(
			httpapi.NewCode("backwards", http.StatusBadRequest, ErrBackwards),
			httpapi.NewCode("too_far", http.StatusBadRequest, ErrTooFar),
			httpapi.NewCode("too_many_runs", http.StatusUnprocessableEntity, ErrRuns),
			httpapi.NewCode("unavailable", http.StatusServiceUnavailable, ErrUnavailable),
		),
	})
}

func (a API) advance(r *http.Request) (any, error) {
	var body StepRequest
	if err := httpapi.ReadBody(r, &body); err != nil {
		return nil, err
	}
	step, err := body.parse()
	if err != nil {
		return nil, httpapi.Invalid(err)
	}
	return a.Advance(r.Context(), step)
}

func (b StepRequest) parse() (Step, error) {
	if (b.By == "") == (b.To == "") {
		return Step{}, errors.New(`the body must have either "by", such as "30m", or "to", an RFC 3339 time`)
	}
	if b.By != "" {
		by, err := notation.Duration(b.By)
		if err != nil {
			return Step{}, fmt.Errorf("by is %q, must be %w", b.By, err)
		}
		return Step{By: by}, nil
	}
	to, err := time.Parse(time.RFC3339, b.To)
	if err != nil || to.IsZero() {
		return Step{}, fmt.Errorf("to: %q is no RFC 3339 time, such as 2030-01-31T12:00:00Z", b.To)
	}
	return Step{To: to}, nil
}

func (a API) advertise(r *http.Request) (any, error) {
	var body struct {
		Address string `json:"address"`
	}
	r.Body = http.MaxBytesReader(nil, r.Body, httpapi.MaxBody)
	if err := httpapi.ReadBody(r, &body, "address"); err != nil {
		return nil, err
	}
	return nil, httpapi.Invalid(a.Advertise(body.Address))
}
