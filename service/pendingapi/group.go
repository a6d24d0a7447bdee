package pendingapi

import (
	"errors"
	"net/http"
	"time"

	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/verdict"
)

// group serves the group's health. It answers 200 even if the group is unhealthy, so that a client can tell that
// from a failed request.
func (s *Server) group(r *http.Request) (any, error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	member := q.Text("member")
	if member == "" && r.URL.Query().Has("member") {
		q.Complain("member", errors.New("is empty: give a member's name, or remove the parameter"))
	}
	if err := q.End(); err != nil {
		return nil, err
	}
	view, contact := s.options.Group(r.Context())
	return verdict.Describe(view, member, verdict.Observer{Trusted: s.caller(r).Trusted, Kafka: contact, Now: time.Now()})
}
