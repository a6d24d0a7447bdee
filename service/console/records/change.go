package records

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pending"
)

// resultWait is how long a cancel, reschedule or release request waits for its result before it redirects to the progress page.
// It is well below the usual timeouts of proxies.
const resultWait = 10 * time.Second

var previewTemplate = newTemplate("preview")

type previewView struct {
	*selection

	NeedsInput bool // the new due time is missing, or a field of the form is invalid
	Plan       *pending.Plan
	Problem    *problem

	Retries *selection // the same change for the retries of records that were already sent; nil: none waits

	More int64 // the number of matching records that the preview does not list
	// Selection and Extent are hidden fields of the confirmation form: the records to change, and the offset ranges that the preview
	// read. Selection is URL-encoded, because a browser would alter line breaks in record keys.
	Selection, Extent string
}

func (p *pages) preview(r *web.Request) (web.Response, error) {
	now := wall.Now()
	s, err := readSelection(r.Form, now)
	switch {
	case err != nil:
		return nil, err
	case s.Matching && !s.Search.Valid():
		return web.Redirect{To: s.Back(), Notice: "Correct the search first.", Warn: true}, nil
	case !s.usable():
		return web.Redirect{To: s.Back(), Notice: "No record is selected. Select at least one row.", Warn: true}, nil
	}
	v := &previewView{selection: s, NeedsInput: s.Limit.Error != ""}
	if s.Action == pending.Reschedule {
		if !s.NewDue.IsZero() && !s.NewDue.After(now) {
			s.Due.refuse(errors.New("must be in the future. Use Release to send records now"))
		}
		v.NeedsInput = v.NeedsInput || s.NewDue.IsZero() || s.Due.Error != ""
	}
	if r.Partial && r.Viewer.CanChange && !v.NeedsInput {
		if plan, err := p.service.Plan(r.Context(), caller(r), s.change(r.Viewer.Name)); err != nil {
			v.Problem = explain(err, web.LinkQuery(changeRoute, r.Form))
		} else {
			v.describe(plan)
		}
	}
	return web.Page{Template: previewTemplate, Section: web.Pending, Title: s.Verb() + " records", Data: v}, nil
}

func (v *previewView) describe(plan *pending.Plan) {
	v.Plan = plan
	v.Retries = v.instead(plan.Retries)
	v.More = plan.Matched - int64(len(plan.Sample))
	confirmed := *v.selection
	// If the preview lists every match, select the records by partition and offset, so that the result page can name any that are
	// no longer pending. Keep a filter by delay-name, though: unlike offsets, a name also works in a mirrored topic.
	if v.Matching && v.More == 0 && v.Search.Filter.Name == nil {
		confirmed.Matching = false
		for i := range plan.Sample {
			confirmed.Positions = append(confirmed.Positions, plan.Sample[i].Position)
		}
	}
	v.Selection = confirmed.resolved().Encode()
	v.Extent = plan.Extent().String()
}

func (p *pages) apply(r *web.Request) (web.Response, error) {
	query, err := url.ParseQuery(r.PostForm.Get("selection"))
	if err != nil {
		return nil, web.Invalid(err)
	}
	s, err := readSelection(query, wall.Now())
	if err != nil {
		return nil, err
	}
	if !s.usable() || s.Due.Error != "" || s.Limit.Error != "" {
		return nil, web.Invalid(errors.New("the confirmation selects no records: preview the change again"))
	}
	change := s.change(r.Viewer.Name)
	if change.Confirmed, err = pending.ParseExtent(r.PostForm.Get("extent")); err != nil {
		return nil, web.Invalid(err)
	}
	change.Reason = strings.TrimSpace(r.PostForm.Get("reason"))
	if err := audit.CheckText(change.Reason); err != nil {
		return nil, web.Invalid(fmt.Errorf("nothing was changed, because the reason %w: go back and correct it", err))
	}
	run := &run{Run: p.service.Start(caller(r), change), selection: s, Confirmed: change.Confirmed.Matched}
	timer := time.NewTimer(resultWait)
	defer timer.Stop()
	select {
	case <-run.Done():
		return run.result(), nil // Do not redirect: the next request may reach a process that does not have the result.
	case <-timer.C:
		return web.Redirect{To: web.Link(progressRoute, "id", p.runs.add(run))}, nil
	}
}
