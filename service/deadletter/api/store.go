package api

import (
	"net/http"
	"strings"

	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// StoreHeader is the HTTP header in which a response carries the id of the server's incident store. A client may repeat the id
// in a later request, which a server with a different store then refuses.
const StoreHeader = "Dead-Letters-Store"

func (s *Server) headers(r *http.Request, h http.Header) {
	if s.options.StoreID != "" {
		h.Set(StoreHeader, s.options.StoreID)
	}
	s.warn(r, h)
}

// checkStore wraps each route so that it refuses a request whose StoreHeader names a different incident store than
// this server's.
func (s *Server) checkStore(routes []httpapi.Route) []httpapi.Route {
	for i, route := range routes {
		routes[i].Answer = func(r *http.Request) (any, error) {
			if err := dlqops.CheckStore(r.Header.Get(StoreHeader), s.options.StoreID); err != nil {
				return nil, err
			}
			return route.Answer(r)
		}
	}
	return routes
}

// bindStore puts the store id of the last response in r, so that a server with a different incident store refuses r. Only
// requests that depend on an earlier response get the id: writes, requests about one replay, and requests for a next page.
func (c *client) bindStore(r *http.Request, path string) {
	change := r.Method == http.MethodPost && path != "/plan"
	if id := c.store.Load(); id != nil && *id != "" && (change || strings.HasPrefix(path, "/replays/") || r.URL.Query().Has("after")) {
		r.Header.Set(StoreHeader, *id)
	}
}
