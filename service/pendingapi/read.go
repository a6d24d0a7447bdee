package pendingapi

import (
	"cmp"
	"net/http"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/recordview"
)

// The default and the largest page size are the same as in the dead-letter API.
const (
	defaultPage = 100
	maxPage     = 1000
)

// readFilter parses the filter in a request's query. Call it after reading the other parameters: it rejects any that
// are left. An untrusted caller may not filter by key, delay-name or content, because the matches would reveal those values.
func (s *Server) readFilter(r *http.Request, q *httpapi.Query) (pending.Filter, error) {
	f := filterOf(q, wall.Now())
	if err := s.caller(r).MayFilter(&f); err != nil {
		return f, err
	}
	return f, q.End()
}

func (s *Server) list(r *http.Request) (_ any, err error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	query := pending.Query{Limit: cmp.Or(q.Number("most", maxPage), defaultPage), Cursor: q.Text("after")}
	withSchedules := q.Bool("schedules")
	if query.Filter, err = s.readFilter(r, q); err != nil {
		return nil, err
	}
	listing, err := s.service.List(r.Context(), s.caller(r), query)
	if err == nil && withSchedules {
		listing.Schedules, err = s.service.MatchingSchedules(r.Context(), s.caller(r), query.Filter)
	}
	return listing, err
}

func (s *Server) stats(r *http.Request) (_ any, err error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	var query pending.StatsQuery
	if step := q.Optional("step"); step != nil {
		query.Step, err = notation.Delay(*step)
		q.Complain("step", err)
	}
	if query.Filter, err = s.readFilter(r, q); err != nil {
		return nil, err
	}
	return s.service.Stats(r.Context(), s.caller(r), query)
}

func (s *Server) show(r *http.Request) (any, error) {
	at, err := httpapi.Position(r)
	if err != nil {
		return nil, err
	}
	d, err := s.service.Show(r.Context(), s.caller(r), at)
	if err == nil && d.Content != nil && d.Content.Headers == nil {
		d.Content.Headers = []recordview.Shown{}
	}
	return d, err
}
