package schedulepages

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/schedules/manage"
)

const (
	setRoute   = "schedule-set"
	applyRoute = "schedules-apply"
	// maxPreviewed is how many changes of each kind a preview lists. A prune can delete 100,000 schedules.
	maxPreviewed = 200
)

// editor is a page that sets schedules in three steps: the form, a preview and the write. The preview carries the input and
// the plan's digest in hidden fields, so any process can serve the next step.
type editor struct {
	service      Service
	route, title string
	template     *web.Template
	fields       []string
	request      func(input) (manage.Request, error)
}

func editorRoutes(service Service) []web.Route {
	set := editor{
		service: service, route: setRoute, title: "New schedule", template: editorTemplate("set"), request: scheduleRequest,
		fields: []string{
			"topic", "reason", "existing", "base", "name", "target", "cron", "every", "zone", "start", "end", "missed", "jitter", "paused",
			"value", "keep_value", "withheld_value", "headers", "keep_headers", "withheld_headers", "padded_headers",
		},
	}
	apply := editor{
		service: service, route: applyRoute, title: "Apply YAML", template: editorTemplate("apply"), request: fileRequest,
		fields: []string{"topic", "reason", "yaml", "file", "prune", "allow_empty"},
	}
	edit := url.Values{"step": {"edit"}}
	return []web.Route{
		{Name: setRoute, Get: set.open, Post: set.submit, Redisplay: edit},
		{Name: applyRoute, Get: apply.open, Post: apply.submit, Redisplay: edit},
	}
}

func editorTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/shared.html", "templates/editor.html", "templates/"+name+".html")
}

type editorView struct {
	Route            string
	Input            input
	Preview          *preview // nil while the form is shown
	Outcome, Problem string
	Current          string // the schedule's version, if the form was opened on another
}

// preview is what a page shows of a plan. It does not keep the plan, which holds the whole topic, because web.Handler
// remembers the responses to posts.
type preview struct {
	Topic, Digest              string
	Changes                    []*manage.Change
	Counts                     map[string]int // by action
	Unchanged, Unlisted        int
	Warnings, Left, NeedsForce []string
}

func previewOf(plan *manage.Plan) *preview {
	p := &preview{
		Topic: plan.Topic, Digest: plan.Digest(), Counts: map[string]int{}, Unchanged: plan.Unchanged,
		Warnings: plan.Warnings, Left: plan.Left, NeedsForce: plan.NeedsForce,
	}
	for _, c := range plan.Changes {
		p.Counts[c.Action]++
		if p.Counts[c.Action] <= maxPreviewed {
			p.Changes = append(p.Changes, c)
		}
	}
	p.Unlisted = len(plan.Changes) - len(p.Changes)
	return p
}

func (e editor) page(status int, v editorView) web.Page {
	title := e.title
	v.Route = e.route
	if v.Input["existing"] != "" {
		title = "Edit " + v.Input["name"]
	}
	return web.Page{Template: e.template, Section: web.Schedules, Title: title, Status: status, Data: v}
}

func (e editor) open(r *web.Request) (web.Response, error) {
	if !r.Viewer.Trusted {
		return nil, web.ErrWithheld
	}
	topic := r.Form.Get("topic")
	name := r.Form.Get("name")
	if e.route != setRoute || name == "" {
		return e.page(http.StatusOK, editorView{Input: input{"topic": topic}}), nil
	}
	d, err := e.service.Schedule(r.Context(), caller(r), topic, name)
	if err != nil {
		return nil, explain(err)
	}
	return e.page(http.StatusOK, editorView{Input: inputOf(d), Outcome: "The stored schedule is invalid", Problem: d.Schedule.Problem}), nil
}

func (e editor) submit(r *web.Request) (web.Response, error) {
	in, inputErr := readInput(r.PostForm, e.fields)
	if accepted := r.PostForm.Get("overwrite"); accepted != "" {
		in["base"] = accepted
	}
	step := r.PostForm.Get("step")
	status := http.StatusOK
	v := editorView{Input: in, Outcome: "Nothing was written"}
	if step == "edit" {
		return e.page(status, v), nil
	}
	request, err := e.request(in)
	err = cmp.Or(inputErr, err)
	if err != nil {
		return e.failed(v, web.Invalid(err)), nil
	}
	request.Action = manage.Set
	request.By = r.Viewer.Name
	request.Reason = in.trimmed("reason")
	request.Confirmed = r.PostForm.Get("digest")
	request.Force = r.PostForm.Get("force") != ""
	if step == "write" && request.Confirmed != "" {
		plan, err := e.service.ChangeSchedules(r.Context(), caller(r), request, false)
		if err == nil {
			return e.written(in, plan), nil
		}
		if !errors.Is(err, manage.ErrConflict) {
			return e.failed(v, err), nil
		}
		status = http.StatusConflict
		v.Problem = "the schedules have changed since the preview. Check this new one."
	}
	plan, err := e.service.ChangeSchedules(r.Context(), caller(r), request, true)
	if err != nil {
		return e.failed(v, err), nil
	}
	v.Preview = previewOf(plan)
	if v.Problem != "" && v.Preview.Digest == request.Confirmed && plan.CheckForce() != nil {
		v.Problem = `check the last run below. If the next one is intended, select "Run again that soon".`
	}
	return e.page(status, v), nil
}

// failed shows the form again, with the error and what the user typed.
func (e editor) failed(v editorView, err error) web.Page {
	v.Problem = err.Error()
	if outdated, ok := errors.AsType[*manage.OutdatedError](err); ok {
		v.Current = outdated.Current
	}
	if problem, ok := errors.AsType[*web.Problem](explain(err)); ok {
		return e.page(problem.Status, v)
	}
	v.Outcome = "The request failed" // Kafka may have taken some of the records.
	return e.page(http.StatusServiceUnavailable, v)
}

func (e editor) written(in input, plan *manage.Plan) web.Redirect {
	p := previewOf(plan)
	if len(p.Changes) == 1 && p.Changes[0].Schedule.Name == in["name"] { // A masked name differs, and has no page.
		return web.Redirect{To: web.Link(detailRoute, "topic", p.Topic, "name", in["name"]), Notice: web.Clip(200, in["name"]) + " is saved." + remainingNotice(plan)}
	}
	counts := fmt.Sprintf("%s: %d created, %d changed, %d deleted.", p.Topic, p.Counts["create"], p.Counts["change"], p.Counts[manage.Delete])
	return web.Redirect{To: listRoute, Notice: counts + remainingNotice(plan)}
}
