package pendingapi

import (
	"cmp"
	"net/http"

	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/schedules/manage"
)

const defaultSchedules, maxSchedules = 100, 1000

type scheduleRequest struct {
	operator

	Reason string `json:"reason,omitempty"`
}

type applyRequest struct {
	scheduleRequest

	Schedules  []*manage.Form `json:"schedules"`
	Prune      bool           `json:"prune,omitempty"`
	AllowEmpty bool           `json:"allow_empty,omitempty"`
}

func (s *Server) listSchedules(r *http.Request) (any, error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	query := manage.Query{
		Topic: q.Text("topic"), Text: q.Text("text"), States: q.Take("states"), After: q.Text("after"), Limit: cmp.Or(q.Number("most", maxSchedules), defaultSchedules),
	}
	if err := q.End(); err != nil {
		return nil, err
	}
	return s.service.Schedules(r.Context(), s.caller(r), query)
}

func (s *Server) showSchedule(r *http.Request) (any, error) {
	if err := httpapi.NoQuery(r); err != nil {
		return nil, err
	}
	return s.service.Schedule(r.Context(), s.caller(r), r.PathValue("topic"), r.PathValue("name"))
}

func (s *Server) applySchedules(r *http.Request) (any, error) {
	var body applyRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	return s.changeSchedules(r, &body.scheduleRequest, manage.Request{Action: manage.Set, Forms: body.Schedules, Prune: body.Prune, AllowEmpty: body.AllowEmpty})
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

func (s *Server) changeSchedules(r *http.Request, body *scheduleRequest, request manage.Request) (any, error) {
	if err := body.validate(); err != nil {
		return nil, httpapi.Invalid(err)
	}
	request.Topic = r.PathValue("topic")
	request.By = body.By
	request.Reason = body.Reason
	return s.service.ChangeSchedules(r.Context(), s.caller(r), request, body.DryRun)
}
