package pendingapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/http/httpapi"
)

// operator holds the fields that every change request has: who makes the change, and whether it is a dry run.
type operator struct {
	By     string `json:"by"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// read decodes a request into body, which embeds o. If a trusted proxy has authenticated a user, that user's name
// overwrites o.By.
func (o *operator) read(r *http.Request, body any) error {
	err := httpapi.ReadBody(r, body, "by")
	o.By = httpapi.IdentityOf(r).By(o.By)
	return err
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
