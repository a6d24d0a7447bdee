package letters

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter/dlqops"
)

// storeParameter is the form field or URL parameter that holds the id of the dead-letter store.
const storeParameter = "store"

// storeID identifies the dead-letter store (the database) that a page was read from.
type storeID string

// Bind adds the store's id to a link, so that a process with a different dead-letter store refuses the link. A link without a
// query is returned unchanged.
func (s storeID) Bind(link string) string {
	route, query, found := strings.Cut(link, "?")
	values, err := url.ParseQuery(query)
	if !found || err != nil {
		return link
	}
	values.Set(storeParameter, string(s))
	return web.LinkQuery(route, values)
}

func (r *request) store() storeID { return storeID(r.backend.StoreID) }

// checkStore refuses a form or link that carries the id of a different dead-letter store. A GET without a store id, such as a
// URL typed by hand, is accepted.
func (r *request) checkStore() error {
	named := r.Form.Get(storeParameter)
	post := r.Method == http.MethodPost
	switch err := dlqops.CheckStore(named, r.backend.StoreID); {
	case post && named == "":
		return web.Invalid(errors.New("the form names no incident store: open the preview again"))
	case err == nil:
		r.Form.Set(storeParameter, r.backend.StoreID) // Links built from the page's parameters then carry the store's id too.
		return nil
	case post:
		return &web.Problem{Status: http.StatusConflict, Title: "Nothing was sent or changed", Err: fmt.Errorf("%w. Then open the preview again", err)}
	default:
		return &web.Problem{Status: http.StatusConflict, Title: "This page is from another store", Err: fmt.Errorf(
			"%w. To look in this store, remove the parameter %s from the URL", err, storeParameter)}
	}
}
