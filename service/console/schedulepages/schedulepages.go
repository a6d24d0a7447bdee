// Package schedulepages is the console's section that shows and changes recurring schedules. It keeps no state.
package schedulepages

import (
	"context"
	"embed"
	"errors"
	"net/http"
	"strings"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

const (
	listRoute   = string(web.Schedules)
	detailRoute = "schedule"
	pageSize    = 50
)

//go:embed templates
var templates embed.FS

var (
	listTemplate     = newTemplate("list")
	detailTemplate   = newTemplate("detail")
	changeTemplate   = newTemplate("change")
	selectedTemplate = newTemplate("selected")
)

func newTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/shared.html", "templates/"+name+".html")
}

// Service reads and changes schedules in Kafka. *pendingservice.Service implements it.
type Service interface {
	Schedules(ctx context.Context, c pendingservice.Caller, q manage.Query) (*manage.Listing, error)
	Schedule(ctx context.Context, c pendingservice.Caller, topic, name string) (*manage.Detail, error)
	ScheduleOverview(ctx context.Context, c pendingservice.Caller, topic, name string) (*manage.Overview, error)
	ChangeSchedules(ctx context.Context, c pendingservice.Caller, r manage.Request, dryRun bool) (*manage.Plan, error)
}

type pages struct{ service Service }

// Routes returns the pages.
func Routes(service Service) []web.Route {
	p := pages{service}
	return append([]web.Route{
		{Name: listRoute, Get: p.list},
		{Name: detailRoute, Get: p.detail},
		{Name: "schedule-change", Get: p.ask, Post: p.apply},
		{Name: selectedRoute, Get: p.askSelected, Post: p.applySelected},
	}, editorRoutes(service)...)
}

func caller(r *web.Request) pendingservice.Caller {
	return pendingservice.Caller{Remote: r.RemoteAddr, Path: "/ui/" + r.URL.Path, Trusted: r.Viewer.Trusted, Interactive: true}
}

func explain(err error) error {
	switch {
	case errors.Is(err, pendingservice.ErrUntrusted):
		return web.ErrWithheld
	case errors.Is(err, manage.ErrInvalid):
		return web.Invalid(err)
	case errors.Is(err, manage.ErrNotFound):
		return web.NotFound(err)
	case errors.Is(err, acl.ErrDenied):
		return &web.Problem{Status: http.StatusServiceUnavailable, Title: web.DeniedTitle, Err: err}
	case errors.Is(err, manage.ErrConflict):
		return &web.Problem{Status: http.StatusConflict, Title: "Someone else changed the schedule", Err: err}
	}
	return err
}

type listView struct {
	*manage.Listing // nil if no schedule topic is configured

	Text, State, After string
	Problem            string // why the filter is invalid; Listing is then nil
	AllStates          []string
	Filter             filter
}

func (p pages) list(r *web.Request) (_ web.Response, err error) {
	v := &listView{Text: strings.TrimSpace(r.Form.Get("text")), State: r.Form.Get("state"), After: r.Form.Get("after"), AllStates: manage.States}
	v.Filter = readFilter(r.Form)
	q := manage.Query{Text: v.Text, States: []string{v.State}, After: v.After, Limit: pageSize}
	if q.Selection, err = v.Filter.selection(); err == nil {
		v.Listing, err = p.service.Schedules(r.Context(), caller(r), q)
	}
	page := web.Page{Template: listTemplate, Section: web.Schedules, Title: "Schedules", Data: v}
	switch {
	case err == nil, errors.Is(err, manage.ErrDisabled):
	case errors.Is(err, manage.ErrInvalid) && len(v.Filter) > 0 && r.Viewer.Trusted: // Show the form again, with what was typed.
		v.Problem = err.Error()
		page.Status = http.StatusBadRequest
	default:
		return nil, explain(err)
	}
	return page, nil
}

func (p pages) detail(r *web.Request) (web.Response, error) {
	d, err := p.service.ScheduleOverview(r.Context(), caller(r), r.Form.Get("topic"), r.Form.Get("name"))
	if err != nil {
		return nil, explain(err)
	}
	return web.Page{Template: detailTemplate, Section: web.Schedules, Title: d.Schedule.Name, Data: d}, nil
}

// actions has the texts that the pages show for each action on a schedule.
var actions = map[string]struct{ Verb, Effect, Done string }{
	manage.Pause:  {"Pause", "These and later runs will not be sent until an operator resumes it, even if an application writes it again. None counts as missed. A run in the next 2 seconds may still be sent.", " is paused."},
	manage.Resume: {"Resume", "The runs that fell in the pause are not sent.", " is resumed."},
	manage.Delete: {"Delete", "These and all later runs will not be sent. A run in the next 2 seconds may still be sent.", " is deleted."},
}

type changeView struct {
	*manage.Plan

	Action, Name, Verb, Effect string
}

func (p pages) change(r *web.Request, dryRun bool) (*changeView, error) {
	request := manage.Request{
		Action: r.Form.Get("action"), Topic: r.Form.Get("topic"), Name: r.Form.Get("name"), By: r.Viewer.Name, Reason: strings.TrimSpace(r.Form.Get("reason")),
		Confirmed: r.Form.Get("digest"),
	}
	words, known := actions[request.Action]
	if !known {
		return nil, web.Invalid(errors.New("the action must be pause, resume, trigger or delete"))
	}
	plan, err := p.service.ChangeSchedules(r.Context(), caller(r), request, dryRun)
	return &changeView{plan, request.Action, request.Name, words.Verb, words.Effect}, explain(err)
}

func (p pages) ask(r *web.Request) (web.Response, error) {
	if isTrigger(r) {
		return p.askTrigger(r)
	}
	v, err := p.change(r, true)
	if err != nil {
		return nil, err
	}
	return web.Page{Template: changeTemplate, Section: web.Schedules, Title: v.Verb + " " + v.Name, Data: v}, nil
}

func (p pages) apply(r *web.Request) (web.Response, error) {
	if isTrigger(r) {
		return p.trigger(r)
	}
	v, err := p.change(r, false)
	if err != nil {
		return nil, err
	}
	to := web.Link(detailRoute, "topic", v.Topic, "name", v.Name)
	if v.Action == manage.Delete {
		to = listRoute
	}
	return web.Redirect{To: to, Notice: web.Clip(200, v.Name) + actions[v.Action].Done + remainingNotice(v.Plan)}, nil
}

// remainingNotice returns a sentence, after a space, if runs wait or arrive despite the plan's changes.
func remainingNotice(p *manage.Plan) string {
	unsent := p.Unsent()
	if len(unsent.Notes) == 0 {
		return ""
	}
	advice := "You can cancel them among the pending records"
	if unsent.Advice != "" {
		advice += "; " + unsent.Advice
	}
	return " But " + unsent.String() + ". " + advice + "."
}
