package letters

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

var editTemplate = newTemplate("edit")

// These are the values of the edit form's parameter "step". With any other value, the form itself is shown again.
const (
	stepReview = "review"
	stepSend   = "send"
)

// editForm is the data of edit.html: a dead letter in editable form, and the operator's changes to it. The page has two steps.
// The first shows the input fields, and the second shows the differences for review.
type editForm struct {
	At    delay.Position
	Draft deadletter.Draft

	editOptions
	Text      string
	Headers   []headerField
	MayRepeat bool // the operator is asked to accept a duplicate

	Plan    *deadletter.Plan // the planned replay; nil until the review step
	Problem string
	MaxNote int
}

// editOptions are the edit form's fields that do not come from the record: a header to add, and how to replay.
type editOptions struct {
	NewName, NewValue string
	To, Note          string
	Force             bool
	Stale             bool
}

// headerField is one header in the edit form. Text is its original value; Value and Remove are the operator's input.
type headerField struct {
	Name, Text     string
	Masked, Opaque bool
	Value          string
	Remove         bool
}

// Rows returns the height of the text area.
func (f *editForm) Rows() int { return min(max(strings.Count(f.Text, "\n")+2, 5), 24) }

func openEdit(ctx context.Context, r *request, p parameters) (*editForm, error) {
	if !r.Viewer.Trusted {
		return nil, web.ErrWithheld
	}
	f := &editForm{At: p.position(p.Text("at")), MaxNote: maxNote}
	if err := p.End(); err != nil {
		return nil, err
	}
	var err error
	f.Draft, err = r.backend.Draft(ctx, f.At)
	f.Text = f.Draft.Text
	for _, h := range f.Draft.Headers {
		f.Headers = append(f.Headers, headerField{Name: h.Name, Text: h.Text, Masked: h.Masked, Opaque: h.Opaque, Value: h.Text})
	}
	return f, err
}

func showEdit(ctx context.Context, r *request) (web.Response, error) {
	f, err := openEdit(ctx, r, parametersOf(r.Form))
	if err != nil {
		return nil, err
	}
	return f.page(r, http.StatusOK), nil
}

func (f *editForm) page(r *request, status int) web.Page {
	page := r.page(editTemplate, "Edit dead letter "+f.At.String(), f)
	page.Status = status
	return page
}

// read copies the operator's input into f, and returns the resulting edit of the dead letter. It reads r.Form directly, because
// the parser p drops empty fields, and the operator may want an empty value or header.
func (f *editForm) read(r *request, p parameters) *deadletter.Edit {
	e := &deadletter.Edit{Headers: map[string]string{}}
	if r.Form.Has("value") {
		f.Text = keepLineEndings(f.Draft.Text, r.Form.Get("value"))
		if f.Text != f.Draft.Text || f.Draft.Locked != "" {
			e.Value = &f.Text
		}
		f.Draft.Locked = "" // Keep showing the operator's text, even if the Schema Registry has failed since the form was opened.
	}
	for i := range f.Headers {
		h := &f.Headers[i]
		if typed := r.Form[headerParameter+h.Name]; len(typed) > 0 {
			h.Value = typed[0]
		}
		h.Remove = slices.Contains(p.Values["remove"], h.Name)
		switch {
		case h.Remove:
			e.RemoveHeaders = append(e.RemoveHeaders, h.Name)
		case h.Value != h.Text:
			e.Headers[h.Name] = h.Value
		}
	}
	if f.NewName != "" || f.NewValue != "" {
		e.Headers[f.NewName] = f.NewValue
	}
	return e
}

// headerParameter, followed by a header's name, is the name of that header's input field.
const headerParameter = "header:"

func postEdit(ctx context.Context, r *request) (web.Response, error) {
	p := parametersOf(r.Form)
	for name := range r.Form {
		if name == "value" || name == "remove" || strings.HasPrefix(name, headerParameter) {
			p.Take(name) // Mark the parameter as known; editForm.read parses it.
		}
	}
	step := p.Text("step")
	options := editOptions{
		To:       strings.TrimSpace(p.Text("to")),
		Note:     p.Text("note"),
		Force:    p.Text("force") == "true",
		Stale:    p.Text("stale") == "true",
		NewName:  strings.TrimSpace(p.Text("new_name")),
		NewValue: p.Text("new_value"),
	}
	again := p.Text(acceptParameter) == "true"
	if len([]rune(options.Note)) > maxNote {
		p.Complain("note", errors.New("is too long: keep it to "+web.Plural(maxNote, "character")))
	}
	f, err := openEdit(ctx, r, p)
	if err != nil {
		return nil, err
	}
	f.editOptions = options
	request := deadletter.Request{
		Filter: deadletter.Filter{Positions: []delay.Position{f.At}}, To: deadletter.Target{Topic: options.To}, Force: options.Force,
		By: r.Viewer.Name, Note: options.Note, Edit: f.read(r, p),
		Stale: options.Stale,
	}
	if step != stepReview && step != stepSend {
		return f.page(r, http.StatusOK), nil
	}
	response, err := f.replay(ctx, r, request, step == stepSend, again)
	refusal, mayRepeat := errors.AsType[*deadletter.RepeatError](err)
	// Show the expected errors of a replay above the form rather than on an error page, so that the operator's text is not lost.
	switch {
	case mayRepeat:
		f.Problem = refusal.Cause
		f.MayRepeat = true
		return f.page(r, http.StatusConflict), nil
	case isInvalid(err):
		f.Plan = nil
		f.Problem = strings.TrimPrefix(err.Error(), deadletter.ErrRequest.Error()+": ")
		return f.page(r, http.StatusBadRequest), nil
	case errors.Is(err, deadletter.ErrSchemas):
		f.Plan = nil
		f.Problem = err.Error()
		return f.page(r, http.StatusServiceUnavailable), nil
	case errors.Is(err, deadletter.ErrRunning):
		f.Problem = err.Error() + ". Wait for it or stop it"
		return f.page(r, http.StatusConflict), nil
	}
	return response, err
}

// replay sends the edited record if send is true. Otherwise it shows the differences for review.
func (f *editForm) replay(ctx context.Context, r *request, request deadletter.Request, send, again bool) (web.Response, error) {
	plan, err := r.backend.Plan(ctx, request)
	if err == nil && plan.Limited > 0 { // The record was replayed too often. Warn first; the next submit sends it anyway.
		request.Force = true
		f.Force = true
		send = false
		plan, err = r.backend.Plan(ctx, request)
	}
	if err == nil && plan.Stale() > 0 { // The same for a stale record.
		request.Stale = true
		f.Stale = true
		send = false
		plan, err = r.backend.Plan(ctx, request)
	}
	switch {
	case err != nil:
		return nil, err
	case plan.Total == 0:
		f.Problem = "this dead letter is already replayed, resolved or discarded. Reopen it to replay it"
	case len(plan.Problems) > 0:
		f.Problem = strings.Join(plan.Problems, "; ")
	case plan.Unroutable > 0:
		f.Problem = "the record has no known target. Name a topic below"
	case plan.Paused > 0:
		f.Problem = "the record's tenant is paused. Resume it under Targets"
	case send:
		f.Plan = &plan
		if again {
			request.Again = true
			request.Filter.States = []deadletter.State{deadletter.Open}
		}
		status, err := r.backend.StartReplay(ctx, request)
		return web.Redirect{To: progressLink(status.ID)}, err
	default:
		f.Plan = &plan
		return f.page(r, http.StatusOK), nil
	}
	return f.page(r, http.StatusConflict), nil
}

// keepLineEndings undoes a browser's conversion of every line ending to CRLF. Unchanged lines at the start and the end get
// their original endings back. The lines between get the ending that is most common in the original.
func keepLineEndings(original, posted string) string {
	old := splitLines(original)
	now := splitLines(posted)
	same := func(a, b line) bool { return a.text == b.text && (a.ending == "") == (b.ending == "") }
	usual := "\n"
	if 2*strings.Count(original, "\r\n") > strings.Count(original, "\n") {
		usual = "\r\n"
	}
	start := 0
	end := 0
	for start < min(len(old), len(now)) && same(old[start], now[start]) {
		start++
	}
	for start+end < min(len(old), len(now)) && same(old[len(old)-1-end], now[len(now)-1-end]) {
		end++
	}
	var b strings.Builder
	for i, l := range now {
		switch {
		case i < start:
			l = old[i]
		case i >= len(now)-end:
			l = old[i+len(old)-len(now)]
		case l.ending != "":
			l.ending = usual
		}
		b.WriteString(l.text + l.ending)
	}
	return b.String()
}

type line struct{ text, ending string }

// splitLines splits a text at CRLF, LF and CR, all of which a browser takes for the end of a line.
func splitLines(text string) (lines []line) {
	for text != "" {
		from := strings.IndexAny(text, "\r\n")
		if from < 0 {
			return append(lines, line{text: text})
		}
		to := from + 1
		if strings.HasPrefix(text[from:], "\r\n") {
			to++
		}
		lines = append(lines, line{text[:from], text[from:to]})
		text = text[to:]
	}
	return lines
}
