package pendingapi

import (
	"errors"
	"net/http"
	"time"

	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

type changeRequest struct {
	operator

	Reason    string              `json:"reason,omitempty"`
	Positions []string            `json:"positions,omitempty"`
	Filter    *pendingfilter.Form `json:"filter,omitempty"`
	All       bool                `json:"all,omitempty"`
	Limit     int                 `json:"limit,omitempty"`
	Timeout   *string             `json:"timeout,omitempty"`
}

type rescheduleRequest struct {
	changeRequest

	Due   *string `json:"due,omitempty"`
	Delay *string `json:"delay,omitempty"`
}

// changeReport is the response to a cancel, reschedule or release that has begun, even if it stopped early.
type changeReport struct {
	pending.Summary

	Unnamed     int64            `json:"unnamed"`
	BeyondLimit int64            `json:"beyond_limit,omitempty"`
	Sample      []pending.Record `json:"sample"`
	// Results has one outcome for each record. Failures come first, so that the size limit drops successes first.
	Results []pending.Result `json:"results"`
	Omitted int64            `json:"omitted"`
	Basis   pending.Basis    `json:"basis"`
	Error   *httpapi.Problem `json:"error,omitempty"`
}

func (s *Server) cancel(r *http.Request) (any, error) { return s.plainChange(r, pending.Cancel) }

func (s *Server) release(r *http.Request) (any, error) { return s.plainChange(r, pending.Release) }

func (s *Server) plainChange(r *http.Request, action pending.Action) (any, error) {
	var body changeRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	change, err := body.parse(action)
	if err != nil {
		return nil, httpapi.Invalid(err)
	}
	return s.change(r, change)
}

func (s *Server) reschedule(r *http.Request) (any, error) {
	var body rescheduleRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	change, err := body.parse(pending.Reschedule)
	due, dueErr := body.due(wall.Now().UTC())
	if err := errors.Join(err, dueErr); err != nil {
		return nil, httpapi.Invalid(err)
	}
	change.Due = due
	return s.change(r, change)
}

func (b *changeRequest) parse(action pending.Action) (pending.Change, error) {
	c := pending.Change{Action: action, All: b.All, Limit: b.Limit, DryRun: b.DryRun, By: b.By, Reason: b.Reason}
	var selection, timeout error
	switch {
	case b.Positions != nil && len(b.Positions) == 0:
		selection = errors.New("positions: must not be empty")
	case b.Filter != nil && (b.All || b.Positions != nil): // The service cannot check this: it takes an empty filter for a missing one.
		selection = errors.New("positions, filter and all exclude each other: use one")
	case b.Filter != nil:
		c.Filter, selection = parseFilter(b.Filter, wall.Now())
	default:
		c.Positions, selection = pendingfilter.Positions(b.Positions)
	}
	c.Timeout, timeout = parseWait("timeout", b.Timeout)
	return c, errors.Join(b.validate(), inField("reason", audit.CheckText(b.Reason)), selection, timeout)
}

func (b *rescheduleRequest) due(now time.Time) (time.Time, error) {
	switch {
	case (b.Due == nil) == (b.Delay == nil):
		return time.Time{}, errors.New("give the new due time with either due or delay")
	case b.Due != nil:
		due, err := pendingfilter.Due(*b.Due, now)
		return due, inField("due", err)
	}
	due, err := pendingfilter.DueAfter(*b.Delay, now)
	return due, inField("delay", err)
}

func (s *Server) change(r *http.Request, c pending.Change) (any, error) {
	done, err := s.service.Change(r.Context(), s.caller(r), c)
	if err != nil {
		return nil, err
	}
	report := &changeReport{
		Summary: done.Summary, Unnamed: done.Plan.Unnamed, BeyondLimit: done.Plan.BeyondLimit, Sample: done.Plan.Sample, Basis: done.Plan.Basis,
		Results: append([]pending.Result{}, done.Results...), Omitted: done.Omitted,
	}
	if done.Err != nil {
		report.Error, _ = codes.Problem(translate(done.Err))
	}
	return report, nil
}
