package records

import (
	"context"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
	"delay-scheduler/service/targets"
)

// reasonTimeout is how long a record's page waits for the state of its target. An unreadable state topic makes records overdue.
const reasonTimeout = 3 * time.Second

var detailTemplate = newTemplate("detail")

type detailView struct {
	At      delay.Position
	Detail  *pending.Detail
	Overdue string // why a due record still waits; may be empty
	Problem *problem
}

func (p *pages) detail(r *web.Request) (web.Response, error) {
	at, err := pendingfilter.Position(r.Form.Get(positionParameter))
	if err != nil {
		return nil, web.Invalid(err)
	}
	v := &detailView{At: at}
	if r.Partial {
		p.readDetail(r, v)
	}
	return web.Page{Template: detailTemplate, Section: web.Pending, Title: at.String(), Data: v}, nil
}

func (p *pages) readDetail(r *web.Request, v *detailView) {
	d, err := p.service.Show(r.Context(), caller(r), v.At)
	if err != nil {
		v.Problem = explain(err, web.Link(detailRoute, positionParameter, v.At.String()))
		return
	}
	v.Detail = d
	if d.State == pending.StatePending && !d.Due.After(d.Basis.At) {
		v.Overdue = p.whyOverdue(r, d)
	}
}

// whyOverdue gives the same reason as a history. That may quote an operator or an error, so an untrusted viewer gets less.
func (p *pages) whyOverdue(r *web.Request, d *pending.Detail) string {
	view := p.group.View(r.Context())
	ctx, cancel := context.WithTimeoutCause(r.Context(), reasonTimeout, fmt.Errorf("no answer from Kafka within %v", reasonTimeout))
	defer cancel()
	list, err := p.service.TargetsWith(ctx, caller(r), view)
	unknown := strings.Join(list.Warnings, "; ")
	if err != nil {
		unknown = err.Error()
	}
	wait, detail := history.WaitOfDue(targetNamed(list, d.Target), d.IsRetry(), d.Basis.Members)
	switch {
	case !r.Viewer.Trusted:
		return publicWaits[wait]
	case wait != history.WaitUnknown:
		return "It waits " + strings.TrimSuffix(detail, ".") + "."
	case unknown != "":
		return "The state of its target is not known: " + unknown + "."
	}
	return "" // It may have been sent since the last commit.
}

var publicWaits = map[history.Wait]string{
	history.WaitPause:  "Its target is paused.",
	history.WaitTenant: "Its tenant may be paused.",
	history.WaitLimit:  "Its target is limited.",
}

// targetNamed returns the zero Target if the list lacks the name.
func targetNamed(list targets.List, name string) targets.Target {
	for _, t := range list.Targets {
		if t.Name == name {
			return t
		}
	}
	return targets.Target{}
}
