package pendingapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/internal/httpapi"
	"delay-scheduler/internal/targets"
	"delay-scheduler/internal/targets/state"
)

// operator is the part that every change request has.
type operator struct {
	By     string `json:"by"`
	DryRun bool   `json:"dry_run,omitempty"`
}

func (o *operator) validate() error {
	switch {
	case strings.TrimSpace(o.By) == "":
		return errors.New("by: is empty, must name the operator")
	case len(o.By) > state.MaxText:
		return fmt.Errorf("by: has %d bytes, must have at most %d", len(o.By), state.MaxText)
	case !httpapi.IsText(o.By):
		return fmt.Errorf("by: %w", httpapi.ErrText)
	}
	return nil
}

// changeLog identifies a request. The services add the selection, with the mask rules applied.
func (s *Server) changeLog(r *http.Request, o *operator) *zap.Logger {
	return s.log.With(zap.String("remote", r.RemoteAddr), zap.String("path", r.URL.Path), zap.String("operator", o.By), zap.Bool("dry_run", o.DryRun))
}

func logOutcome(log *zap.Logger, answer any, err error) {
	if err != nil {
		log.Warn("change request failed", zap.Error(err))
		return
	}
	switch a := answer.(type) {
	case *changeReport:
		log = log.With(zap.Int64("matched", a.Matched), zap.Any("outcomes", a.Outcomes), zap.Int64("untouched", a.Untouched), zap.Bool("complete", a.Complete))
		if a.Error != nil {
			log.Warn("change request stopped early", zap.String("error", a.Error.Message))
			return
		}
	case targets.Change:
		log = log.With(zap.Bool("changed", a.Changed), zap.Bool("in_effect", a.InEffect), zap.Strings("unconfirmed", a.Unconfirmed))
	}
	log.Info("change request finished")
}
