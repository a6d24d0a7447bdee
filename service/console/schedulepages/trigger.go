package schedulepages

import (
	"errors"
	"net/http"
	"strings"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/schedules/manage"
)

// isTrigger reports whether a request is for the trigger page. Its form posts the action "trigger-run", which a member of
// release 1.1.0 refuses. That member would take "trigger", and ignore the time.
func isTrigger(r *web.Request) bool {
	action := r.Form.Get("action")
	return action == manage.Trigger || action == "trigger-run"
}

var triggerTemplate = newTemplate("trigger")

type triggerView struct {
	*manage.Plan

	Name, Reason string
	Typed        string // the time of a planned run
	Previewed    string // Typed, unless Problem says why that is refused; Plan is then for an extra run
	Problem      string
}

func triggerRequest(r *web.Request) manage.Request {
	return manage.Request{
		Action: manage.Trigger, Topic: r.Form.Get("topic"), Name: r.Form.Get("name"), By: r.Viewer.Name, Reason: strings.TrimSpace(r.Form.Get("reason")),
		For: strings.TrimSpace(r.Form.Get("for")), Force: r.Form.Get("force") != "", Confirmed: r.Form.Get("digest"),
	}
}

func (p pages) askTrigger(r *web.Request) (_ web.Response, err error) {
	request := triggerRequest(r)
	v := &triggerView{Name: request.Name, Reason: request.Reason, Typed: request.For}
	page := web.Page{Template: triggerTemplate, Section: web.Schedules, Title: "Trigger " + v.Name, Data: v}
	v.Plan, err = p.service.ChangeSchedules(r.Context(), caller(r), request, true)
	if errors.Is(err, manage.ErrInvalid) && request.For != "" {
		v.Problem = err.Error()
		page.Status = http.StatusBadRequest
		request.For = ""
		v.Plan, err = p.service.ChangeSchedules(r.Context(), caller(r), request, true)
	}
	if err != nil {
		return nil, explain(err)
	}
	v.Previewed = request.For
	return page, nil
}

// trigger sends the run only if the page has shown it. Another time gets its preview first.
func (p pages) trigger(r *web.Request) (web.Response, error) {
	request := triggerRequest(r)
	if r.Form.Get("step") == "preview" || request.For != r.Form.Get("previewed") {
		return p.askTrigger(r)
	}
	plan, err := p.service.ChangeSchedules(r.Context(), caller(r), request, false)
	if errors.Is(err, manage.ErrConflict) {
		return nil, &web.Problem{Status: http.StatusConflict, Title: "The run was not sent", Err: err}
	}
	if err != nil {
		return nil, explain(err)
	}
	done := " has one extra run."
	if at := plan.Changes[0].For; !at.IsZero() {
		done = " gets its run of " + at.Format("2006-01-02 15:04:05 MST") + "."
	}
	return web.Redirect{To: web.Link(detailRoute, "topic", plan.Topic, "name", request.Name), Notice: web.Clip(200, request.Name) + done + remainingNotice(plan)}, nil
}
