package pendingapi

import (
	"cmp"
	"errors"
	"net/http"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending/pendingfilter"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

const defaultSchedules, maxSchedules = 100, 1000

type scheduleRequest struct {
	operator

	Reason string `json:"reason,omitempty"`
}

// confirmedRequest may name the preview that the caller has seen.
type confirmedRequest struct {
	scheduleRequest

	Digest *string `json:"digest,omitempty"`
}

type triggerRequest struct {
	confirmedRequest

	For   *string `json:"for,omitempty"`
	Force bool    `json:"force,omitempty"`
}

type applyRequest struct {
	scheduleRequest

	Schedules  []*manage.Form `json:"schedules"`
	File       string         `json:"file,omitempty"`
	Force      bool           `json:"force,omitempty"`
	Prune      bool           `json:"prune,omitempty"`
	AllowEmpty bool           `json:"allow_empty,omitempty"`
}

type selectionRequest struct {
	confirmedRequest

	Topic  *string                       `json:"topic,omitempty"`
	Filter pendingservice.ScheduleFilter `json:"filter"`
}

func (s *Server) listSchedules(r *http.Request) (any, error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	query := manage.Query{
		Topic: q.Text("topic"), Text: q.Text("text"), States: q.Take("states"), After: q.Text("after"), Limit: cmp.Or(q.Number("most", maxSchedules), defaultSchedules),
	}
	filter := pendingservice.ScheduleFilter{
		Targets: q.Take("targets"), Key: q.Optional("key"), KeyHex: q.Optional("key_hex"), Fields: q.Take("fields"), Headers: q.Take("headers"), Payload: q.Optional("payload"),
	}
	selection, errs := filter.Parse(pendingfilter.ServerPatterns)
	q.Add(errs.Join(nil))
	query.Selection = selection
	if err := q.End(); err != nil {
		return nil, err
	}
	return s.service.Schedules(r.Context(), s.caller(r), query)
}

func (s *Server) showSchedule(r *http.Request) (any, error) {
	if err := httpapi.NoQuery(r); err != nil {
		return nil, err
	}
	return s.service.ScheduleOverview(r.Context(), s.caller(r), r.PathValue("topic"), r.PathValue("name"))
}

func (s *Server) applySchedules(r *http.Request) (any, error) {
	var body applyRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	return s.changeSchedules(r, &body.scheduleRequest, manage.Request{
		Action: manage.Set, Forms: body.Schedules, File: cmp.Or(body.File, manage.Unnamed), Prune: body.Prune, AllowEmpty: body.AllowEmpty, Force: body.Force,
	})
}

func (s *Server) scheduleAction(action string) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body scheduleRequest
		if err := body.read(r, &body); err != nil {
			return nil, err
		}
		return s.changeSchedules(r, &body, manage.Request{Action: action, Name: r.PathValue("name")})
	}
}

func (s *Server) deleteSchedule(r *http.Request) (any, error) {
	var body confirmedRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	var errs notation.FieldErrors
	request := manage.Request{Action: manage.Delete, Name: r.PathValue("name"), Confirmed: given(&errs, "digest", body.Digest)}
	if len(errs) > 0 {
		return nil, httpapi.Invalid(errs.Join(nil))
	}
	return s.changeSchedules(r, &body.scheduleRequest, request)
}

func (s *Server) triggerSchedule(r *http.Request) (any, error) {
	var body triggerRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	var errs notation.FieldErrors
	request := manage.Request{
		Action: manage.Trigger, Name: r.PathValue("name"), Confirmed: given(&errs, "digest", body.Digest), For: given(&errs, "for", body.For), Force: body.Force,
	}
	if len(errs) > 0 {
		return nil, httpapi.Invalid(errs.Join(nil))
	}
	return s.changeSchedules(r, &body.scheduleRequest, request)
}

// given returns an optional field. An empty one is an error, because it is probably a variable that the caller did not set.
func given(errs *notation.FieldErrors, name string, value *string) string {
	if value != nil && *value == "" {
		errs.Add(name, errors.New("is empty: give a value, or omit it"))
	}
	return *cmp.Or(value, new(""))
}

// selectionAction changes the schedules that match a filter. Its answer lists the first maxSchedules changes.
func (s *Server) selectionAction(action string) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body selectionRequest
		if err := body.read(r, &body); err != nil {
			return nil, err
		}
		selection, errs := body.Filter.Parse(pendingfilter.ServerPatterns)
		request := manage.Request{Action: action, Selection: &selection, Topic: given(&errs, "topic", body.Topic), Confirmed: given(&errs, "digest", body.Digest)}
		if len(errs) > 0 {
			return nil, httpapi.Invalid(errs.Join(nil))
		}
		plan, err := s.changeSchedules(r, &body.scheduleRequest, request)
		if err == nil && len(plan.Changes) > maxSchedules {
			plan.Omitted = len(plan.Changes) - maxSchedules
			plan.Changes = plan.Changes[:maxSchedules]
		}
		return plan, err
	}
}

func (s *Server) changeSchedules(r *http.Request, body *scheduleRequest, request manage.Request) (*manage.Plan, error) {
	if err := body.validate(); err != nil {
		return nil, httpapi.Invalid(err)
	}
	request.Topic = cmp.Or(request.Topic, r.PathValue("topic"))
	request.By = body.By
	request.Reason = body.Reason
	return s.service.ChangeSchedules(r.Context(), s.caller(r), request, body.DryRun)
}
