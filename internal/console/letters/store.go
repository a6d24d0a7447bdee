package letters

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/dlq/dlqops"
)

// storeParameter is the name under which forms and links carry a storeID.
const storeParameter = "store"

// storeID identifies the incident store that a page was read from.
type storeID string

// Bind adds the store to a link that has a query, so that a process with another store refuses it.
func (s storeID) Bind(link string) string {
	route, query, found := strings.Cut(link, "?")
	values, err := url.ParseQuery(query)
	if !found || err != nil {
		return link
	}
	values.Set(storeParameter, string(s))
	return web.LinkQuery(route, values)
}

func (r *request) store() storeID { return storeID(r.desk.StoreID) }

// checkStore refuses a form or link from another incident store. A URL without a store, as people type it, works in any.
func (r *request) checkStore() error {
	named, post := r.Form.Get(storeParameter), r.Method == http.MethodPost
	switch err := dlqops.CheckStore(named, r.desk.StoreID); {
	case post && named == "":
		return web.Invalid(errors.New("the form names no incident store: open the preview again"))
	case err == nil:
		r.Form.Set(storeParameter, r.desk.StoreID) // Links that repeat the page's parameters are then bound too.
		return nil
	case post:
		return &web.Problem{Status: http.StatusConflict, Title: "Nothing was sent or changed", Err: fmt.Errorf("%w. Then open the preview again", err)}
	default:
		return &web.Problem{Status: http.StatusConflict, Title: "This page is from another store", Err: fmt.Errorf(
			"%w. To look in this store, remove the parameter %s from the URL", err, storeParameter)}
	}
}
