package pendingapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/targets"
)

type resumeRequest struct {
	operator

	Tenant     *string `json:"tenant,omitempty"`
	Wait       *string `json:"wait,omitempty"`
	Redelivery bool    `json:"redelivery,omitempty"`
}

type pauseRequest struct {
	resumeRequest

	Reason string `json:"reason,omitempty"`
}

type targetPreview struct {
	DryRun      bool             `json:"dry_run"`
	WouldChange bool             `json:"would_change"`
	Warnings    []string         `json:"warnings,omitempty"`
	Redelivery  []targets.Target `json:"redelivery,omitempty"`
}

func (s *Server) listTargets(r *http.Request) (any, error) {
	if err := httpapi.NoQuery(r); err != nil {
		return nil, err
	}
	view, _ := s.options.Group(r.Context())
	return s.service.TargetsWith(r.Context(), s.caller(r), view)
}

func (s *Server) pause(r *http.Request) (any, error) {
	var body pauseRequest
	if err := body.read(r, &body); err != nil {
		return nil, err
	}
	return s.changeTarget(r, &body, true)
}

func (s *Server) resume(r *http.Request) (any, error) {
	var body pauseRequest
	if err := body.read(r, &body.resumeRequest); err != nil {
		return nil, err
	}
	return s.changeTarget(r, &body, false)
}

// parse validates a pause or resume request. It repeats the service's checks, so that the client gets all errors
// in one response.
func (b *pauseRequest) parse(target string) (targets.Request, error) {
	wait, err := parseWait("wait", b.Wait)
	wrong := []error{b.validate(), err}
	if !delay.ValidTopic(target) {
		wrong = append(wrong, fmt.Errorf("the target %.60q is not a topic name: name one topic, and a tenant in the field tenant", target))
	} else if b.Tenant != nil {
		target, err = targets.ParseTarget(target + "/" + *b.Tenant)
		wrong = append(wrong, err)
	}
	if len(b.Reason) > state.MaxText {
		wrong = append(wrong, fmt.Errorf("reason: has %d bytes, must have at most %d", len(b.Reason), state.MaxText))
	}
	return targets.Request{Target: target, Reason: b.Reason, By: b.By, Redelivery: b.Redelivery, Wait: cmp.Or(wait, targets.DefaultWait)}, httpapi.Invalid(errors.Join(wrong...))
}

func (s *Server) changeTarget(r *http.Request, body *pauseRequest, pause bool) (any, error) {
	request, err := body.parse(r.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	if !body.DryRun {
		return s.service.SetPaused(r.Context(), s.caller(r), request, pause)
	}
	preview, err := s.service.PreviewPaused(r.Context(), s.caller(r), request, pause)
	return targetPreview{DryRun: true, WouldChange: preview.WouldChange, Warnings: preview.Warnings, Redelivery: preview.Redelivery}, err
}
