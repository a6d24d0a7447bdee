package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"delay-scheduler/deadletter"
	"delay-scheduler/internal/httpapi"
)

// Account is a replay as the server tells of it: with what went wrong, if it was this
// process that performed it and had to give up.
type Account struct {
	deadletter.Replay
	Error *Problem `json:"error,omitempty"`
}

// Steering is what can be done to a replay that has begun.
type Steering struct {
	Action string `json:"action"` // stop or resume
}

// The actions of Steering.
const (
	stop   = "stop"
	resume = "resume"
)

// errLocal: a command would run on the server's machine for whoever has its token.
var errLocal = errors.New("precheck: the server does not run commands: replay from the command line, on a machine that reaches the brokers")

func (s *Server) plan(r *http.Request) (any, error) {
	q, err := s.request(r)
	if err != nil {
		return nil, err
	}
	p, err := s.desk.Plan(r.Context(), q)
	for _, t := range []*[]deadletter.Tally{&p.Topics, &p.Classes, &p.Targets} {
		*t = whole(*t)
	}
	return p, err
}

func (s *Server) startReplay(r *http.Request) (any, error) {
	q, err := s.request(r)
	if err == nil {
		err = signed(q.By, q.Note)
	}
	if err != nil {
		return nil, mistake{err}
	}
	return s.replays.perform(r.Context(), func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return s.desk.Replay(ctx, q, watch)
	})
}

// request reads what is to be replayed.
func (s *Server) request(r *http.Request) (q deadletter.Request, err error) {
	if err := httpapi.ReadBody(r, &q, "filter", "by"); err != nil {
		return q, err
	}
	var wrong []error
	if q.Precheck != "" {
		wrong = append(wrong, errLocal)
	}
	if q.Max < 0 {
		wrong = append(wrong, fmt.Errorf("max: is %d, must be a number of records, or 0 for all", q.Max))
	}
	if q.Rate < 0 {
		wrong = append(wrong, fmt.Errorf("rate: is %v, must be records per second, or 0 for no limit", q.Rate))
	}
	if err := errors.Join(append(wrong, check(&q.Filter))...); err != nil {
		return q, mistake{err}
	}
	return q, nil
}

func (s *Server) listReplays(r *http.Request) (any, error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	n := q.Number("most", MostListed)
	if err := q.End(); err != nil {
		return nil, err
	}
	if n == 0 {
		n = 100
	}
	list, err := s.desk.Replays(r.Context(), n)
	return whole(list), err
}

func (s *Server) showReplay(r *http.Request) (any, error) {
	if err := httpapi.NoQuery(r); err != nil {
		return nil, err
	}
	return s.replays.account(r.Context(), r.PathValue("id"))
}

func (s *Server) steerReplay(r *http.Request) (any, error) {
	var do Steering
	if err := httpapi.ReadBody(r, &do, "action"); err != nil {
		return nil, err
	}
	id := r.PathValue("id")
	switch do.Action {
	case stop:
		return s.replays.stop(r.Context(), id)
	case resume:
		return s.resume(r.Context(), id)
	}
	return nil, mistake{fmt.Errorf("action: is %q, must be stop or resume", do.Action)}
}

func (s *Server) resume(ctx context.Context, id string) (any, error) {
	was, err := s.desk.ReplayOf(ctx, id)
	if err != nil {
		return nil, err
	}
	if was.Request.Precheck != "" {
		return nil, mistake{errLocal}
	}
	return s.replays.perform(ctx, func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return s.desk.Resume(ctx, id, watch)
	})
}
