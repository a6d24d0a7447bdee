package letters

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

var replayTemplate = newTemplate("replay")

// minRate is the lowest replay rate, in records a second. Without it, a mistyped rate could start a
// replay that never ends and blocks all other replays of its topic.
const minRate = 0.01

type replayPreview struct {
	*preview
	// seenTo is the target topic that the preview showed.
	seenTo string
	// seenLimits is the value of WarnedLimits that the preview had.
	seenLimits string

	To        string
	Force     bool
	Stale     bool
	Max, Rate string // the record limit and the rate, as the operator typed them
	Errors    map[string]string
	Plan      deadletter.Plan
	Targets   []deadletter.Tally
	Send      int64
	Groups    []deadletter.GroupTrend
	// WarnedLimits has Max and Rate if they add warnings to the plan.
	WarnedLimits string
}

func readReplay(r *request) (*replayPreview, error) {
	p := actionParameters(r)
	v := &replayPreview{
		seenTo: p.Text("seen_to"), seenLimits: p.Text("seen_limits"),
		To: strings.TrimSpace(p.Text("to")), Force: p.Text("force") == "true",
		Max: strings.TrimSpace(p.Text("max")), Rate: strings.TrimSpace(p.Text("rate")), Errors: map[string]string{},
	}
	var err error
	if v.preview, err = readPreview(r, p); err != nil {
		return v, err
	}
	v.Stale = p.Text("stale") == "true"
	return v, p.End()
}

// limits parses the form's maximum number of records and its rate. An empty field gives 0.
func (v *replayPreview) limits() (most int64, rate float64) {
	most, err := strconv.ParseInt(v.Max, 10, 64)
	if v.Max != "" && (err != nil || most < 1) {
		v.Errors["max"] = "Enter a whole number of 1 or more, or leave it empty."
	}
	rate, err = notation.PerSecond(v.Rate)
	if v.Rate != "" && (err != nil || !(rate >= minRate) || math.IsInf(rate, 0)) {
		v.Errors["rate"] = fmt.Sprintf("Enter a number of %v or more, or a rate such as 30/m, or leave it empty.", minRate)
	}
	return most, rate
}

// Cap returns the form's record limit if it leaves out some of the dead letters, and otherwise 0.
func (v *replayPreview) Cap() int64 {
	most, err := strconv.ParseInt(v.Max, 10, 64)
	if err != nil || most >= v.Send {
		return 0
	}
	return max(most, 0)
}

// Including returns the URL of this preview with the option "force" or "stale" set.
func (v *replayPreview) Including(option string) string {
	return v.Link(replayRoute, "to", v.To, "max", v.Max, "rate", v.Rate, "force", strconv.FormatBool(v.Force), "stale", strconv.FormatBool(v.Stale), option, "true")
}

func (v *replayPreview) request() deadletter.Request {
	return deadletter.Request{Filter: v.filter, To: deadletter.Target{Topic: v.To}, Force: v.Force, Stale: v.Stale, Note: v.Note}
}

func (v *replayPreview) plan(ctx context.Context, r *request) (err error) {
	if v.Plan, err = r.backend.Plan(ctx, v.request()); err != nil {
		return err
	}
	v.Send = v.Plan.Sending()
	// For records with no known target, the name is an explanation. One that the operator typed is shown even if it is invalid.
	v.Targets = slices.DeleteFunc(v.Plan.Targets, func(t deadletter.Tally) bool { return !delay.ValidTopic(t.Name) && v.To == "" })
	return v.planLimits(ctx, r)
}

// planLimits replaces the plan's warnings by those for the form's record limit and rate, which can put keys out of order.
func (v *replayPreview) planLimits(ctx context.Context, r *request) error {
	request := v.request()
	request.Max, request.Rate = v.limits()
	if len(v.Errors) > 0 || v.Max+v.Rate == "" {
		return nil
	}
	limited, err := r.backend.Plan(ctx, request)
	if slices.ContainsFunc(limited.Warnings, func(w string) bool { return !slices.Contains(v.Plan.Warnings, w) }) {
		v.WarnedLimits = v.Max + "," + v.Rate
	}
	v.Plan.Warnings = limited.Warnings
	return err
}

// planSoon plans the replay with a short timeout, in case the brokers hang. Planning includes a count of the selected dead
// letters, which can be slow, so the timeout is extended by three times the duration of a test count.
func (v *replayPreview) planSoon(ctx context.Context, r *request) error {
	began := time.Now()
	if _, err := r.backend.Count(ctx, v.filter); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, quickTimeout+3*time.Since(began))
	defer cancel()
	return v.plan(ctx, r)
}

func previewReplay(ctx context.Context, r *request) (web.Response, error) {
	v, err := readReplay(r)
	if err != nil {
		return v.refuse(err)
	}
	return v.show(ctx, r, http.StatusOK)
}

func (v *replayPreview) show(ctx context.Context, r *request, status int) (web.Response, error) {
	err := v.snapshot(ctx, r)
	if err == nil {
		err = v.planSoon(ctx, r)
	}
	if err == nil {
		v.Groups, err = v.namedGroups(ctx, r)
	}
	page := r.page(replayTemplate, "Replay "+web.Plural(v.Send, "dead letter"), v)
	page.Status = status
	return page, err
}

func startReplay(ctx context.Context, r *request) (web.Response, error) {
	v, err := readReplay(r)
	if err != nil {
		return v.refuse(err)
	}
	most, rate := v.limits()
	switch {
	case len(v.Errors) > 0:
		return v.show(ctx, r, http.StatusBadRequest)
	case v.To != v.seenTo:
		v.Warning = "Nothing was sent yet. Check the preview for the new target."
		return v.show(ctx, r, http.StatusOK)
	}
	if err := v.plan(ctx, r); err != nil {
		return nil, err
	}
	// If more dead letters match than the operator saw, show the preview again instead of replaying. If the operator set a record
	// limit, do the same when fewer match. Another process may have handled this form already, and a second replay would exceed it.
	if total := v.Plan.Total; total > v.seen || total < v.seen && most > 0 || v.Send == 0 || len(v.Plan.Problems) > 0 {
		v.Warning = changedSince
		return v.show(ctx, r, http.StatusConflict)
	}
	if v.WarnedLimits != "" && v.WarnedLimits != v.seenLimits {
		v.Warning = "Nothing was sent yet. Check the warnings for this limit and rate."
		return v.show(ctx, r, http.StatusOK)
	}
	request := v.request()
	request.By = r.Viewer.Name
	request.Rate = rate
	request.Max = v.seen
	if most > 0 {
		request.Max = min(most, v.seen)
	}
	status, err := r.backend.StartReplay(ctx, request)
	if refusal, ok := errors.AsType[*deadletter.RepeatError](err); ok {
		return web.Redirect{To: resumeLink(refusal), Notice: "Nothing was sent, because this earlier replay may have sent some of the selection.", Warn: true}, nil
	}
	if errors.Is(err, deadletter.ErrRunning) {
		v.Warning = "Nothing was sent: " + err.Error() + ". Wait for it or stop it. The Activity tab lists it."
		return v.show(ctx, r, http.StatusConflict)
	}
	return web.Redirect{To: progressLink(status.ID)}, err
}
