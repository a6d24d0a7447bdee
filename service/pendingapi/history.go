package pendingapi

import (
	"net/http"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/history"
	"delay-scheduler/service/http/httpapi"
)

func (s *Server) history(r *http.Request) (_ any, err error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	now := wall.Now().UTC()
	var query history.Query
	query.Filter, err = parseFilter(identityOf(q), now)
	q.Add(err)
	if since := q.Optional("since"); since != nil {
		query.Since, err = notation.AgeOrTime(*since, now)
		q.Complain("since", err)
	}
	if err := q.End(); err != nil {
		return nil, err
	}
	return s.service.History(r.Context(), s.caller(r), query, nil)
}
