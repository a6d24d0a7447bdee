package targetpages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/targets"
)

// ownWait limits how long a pause or resume request waits for this process to read the change back from Kafka, so that the next
// page shows it. Reading it back can be slow if this process is not in the consumer group. It can also take a second if the
// topic that stores pauses was just created.
const ownWait = 2 * time.Second

var changeTemplate = newTemplate("change")

// change serves the pages that pause or resume a target.
type change struct {
	*pages
	pause bool
}

type changeView struct {
	table

	Pause, Redelivery        bool
	Target, Reason           string
	Topic, Tenant            string // the parts of Target
	TargetError, ReasonError string
	Row                      *row     // nil: nothing is known of the target
	Failure                  *problem // why the pause or resume failed
}

// read parses the form's target and reason. The target may be empty until the form is posted.
func (c change) read(r *web.Request) *changeView {
	v := &changeView{Pause: c.pause, Target: strings.TrimLeft(r.Form.Get("target"), " \t"), Reason: strings.TrimSpace(r.Form.Get("reason"))}
	v.Redelivery = r.Form.Get("redelivery") != ""
	if !strings.Contains(v.Target, "/") { // Spaces can be part of a tenant's name.
		v.Target = strings.TrimSpace(v.Target)
	}
	v.Topic, v.Tenant, _ = tenant.Split(v.Target)
	switch _, err := targets.ParseTarget(v.Target); {
	case v.Target == "":
	case !delay.ValidTopic(v.Topic):
		v.TargetError = "Name one topic, with at most 249 letters, digits, dots, _ and -."
	case err != nil:
		v.TargetError = "That names no tenant: " + err.Error() + "."
	}
	switch {
	case len(v.Reason) > state.MaxText:
		v.ReasonError = fmt.Sprintf("The reason has %d bytes, and may have at most %d.", len(v.Reason), state.MaxText)
	case !httpapi.IsText(v.Reason):
		v.ReasonError = "The reason " + httpapi.ErrText.Error() + "."
	}
	return v
}

// Named reports whether the pause or resume form names a valid target topic.
func (v *changeView) Named() bool { return v.Target != "" && v.TargetError == "" }

func (c change) page(r *web.Request, v *changeView) web.Page {
	title := "Resume "
	name := "a target"
	if c.pause {
		title = "Pause "
	}
	if v.Named() {
		name = v.Target
	}
	if v.Named() {
		whole := *r
		whole.Member = "" // A pause applies to the whole group, so its preview counts every member's records.
		v.table = c.readTable(&whole, v.Topic)
		if i := slices.IndexFunc(v.Rows, func(r *row) bool { return r.Name == v.Topic }); i >= 0 {
			v.Row = v.Rows[i]
		}
	}
	return web.Page{Template: changeTemplate, Section: web.Targets, Title: title + name, Data: v}
}

func (c change) ask(r *web.Request) (web.Response, error) {
	v := c.read(r)
	page := c.page(r, v)
	// If the target was paused together with its redelivery topics, offer to resume those too.
	v.Redelivery = v.Redelivery || v.Row != nil && v.Row.Paused && v.Row.Pause.Redelivery
	return page, nil
}

func (c change) apply(r *web.Request) (web.Response, error) {
	v := c.read(r)
	if !v.Named() || v.ReasonError != "" {
		return c.page(r, v), nil
	}
	request := targets.Request{Target: v.Target, Reason: v.Reason, By: r.Viewer.Name, Redelivery: v.Redelivery}
	done, err := c.service.SetPaused(r.Context(), caller(r), request, c.pause)
	if err != nil {
		v.Failure = explain(err)
		return c.page(r, v), nil
	}
	if d := c.directory(); d != nil && v.Tenant == "" { // The list of tenants refreshes itself.
		ctx, cancel := context.WithTimeout(r.Context(), ownWait)
		defer cancel()
		d.Await(ctx, v.Target, c.pause)
	}
	notice := describe(&done)
	if v.Redelivery && len(done.Redelivery) > 0 {
		notice += " This includes " + web.Clip(400, targets.Names(done.RedeliveryNames())) + "."
	}
	if len(done.Warnings) > 0 {
		notice += " Warning: " + strings.Join(done.Warnings, "; ") + "."
	}
	return web.Redirect{To: listRoute, Notice: notice, Warn: !done.InEffect || len(done.Warnings) > 0}, nil
}

func explain(err error) *problem {
	if errors.Is(err, targets.ErrInvalid) {
		return &problem{Title: "Nothing was changed", Text: err.Error()}
	}
	if errors.Is(err, acl.ErrDenied) {
		return &problem{Title: web.DeniedTitle, Text: err.Error(), Fix: web.DeniedFix}
	}
	// The change may have been stored although Kafka did not answer, so tell the user that repeating it is safe.
	return &problem{Title: "The change failed", Text: err.Error(), Fix: checkKafka + " It is safe to repeat the change."}
}

// describe returns the notice for a pause or a resume: its effect, and which members have confirmed it.
func describe(c *targets.Change) string {
	t := &c.Target
	if !c.InEffect {
		text := "The change to " + t.Name + " is stored, but not confirmed"
		if n := len(c.Unconfirmed); n > 0 {
			text += fmt.Sprintf(" by %d of %s: %s. Members need READ and WRITE on the state topic",
				n, web.Plural(n+c.Confirmed, "member"), web.Clip(200, strings.Join(c.Unconfirmed, ", ")))
		}
		return text + ". Repeat the change to check again."
	}
	var text string
	switch {
	case t.Paused && c.Changed:
		text = t.Name + " is paused."
	case t.Paused:
		text = t.Name + " was already paused."
	case c.Changed:
		text = t.Name + " is resumed."
	default:
		return t.Name + " was not paused."
	}
	if c.Confirmed == 0 {
		return text + " No member is running, and any that starts will obey."
	}
	text += " Confirmed by " + web.Plural(c.Confirmed, "member") + "."
	if t.Paused {
		text += " Records already in flight may still arrive."
	}
	return text
}
