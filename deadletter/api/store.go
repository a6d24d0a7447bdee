package api

import (
	"net/http"
	"strings"

	"delay-scheduler/internal/dlq/dlqops"
	"delay-scheduler/internal/http/httpapi"
)

// StoreHeader has the id of the server's incident store in a response. A request that sends it back is refused
// by a server with another store.
const StoreHeader = "Dead-Letters-Store"

func (s *Server) headers(r *http.Request, h http.Header) {
	if s.options.StoreID != "" {
		h.Set(StoreHeader, s.options.StoreID)
	}
	s.warn(r, h)
}

// checkStore makes the routes refuse requests for another store.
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

// bindStore names the store of the last response in a request that may depend on it: a change after its preview,
// a replay's status or the next page. Other requests can go to any store.
func (c *client) bindStore(r *http.Request, path string) {
	change := r.Method == http.MethodPost && path != "/plan"
	if id := c.store.Load(); id != nil && *id != "" && (change || strings.HasPrefix(path, "/replays/") || r.URL.Query().Has("after")) {
		r.Header.Set(StoreHeader, *id)
	}
}
