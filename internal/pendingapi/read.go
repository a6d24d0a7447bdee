package pendingapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"delay-scheduler/deadletter"
	"delay-scheduler/internal/httpapi"
	"delay-scheduler/internal/pending"
)

// The page sizes are those of the dead-letter API.
const (
	defaultPage = 100
	maxPage     = 1000
)

// withheld replaces the encoding of a key that the client may not see.
const withheld pending.Encoding = "withheld"

var errSecretFilter = httpapi.Mark(errors.New(
	"filtering by key or name needs a token, except on loopback: set http.token_file, and send the token as Authorization: Bearer TOKEN"), httpapi.ErrNoToken)

// trusted reports whether a request may see keys, names, headers and payloads. If the server has a
// token, the handler has already checked it.
func (s *Server) trusted(r *http.Request) bool { return s.options.Admits != nil || httpapi.Loopback(r) }

// readFilter ends a query. It refuses a filter whose matches would reveal a key or a name.
func (s *Server) readFilter(r *http.Request, q *httpapi.Query) (pending.Filter, error) {
	f := filterOf(q, time.Now())
	if (f.Key != nil || f.Name != nil) && !s.trusted(r) {
		return f, errSecretFilter
	}
	return f, q.End()
}

// withhold returns only the fields that anyone may see, so a new field is withheld by default.
func withhold(r pending.Record) pending.Record {
	return pending.Record{
		Position: r.Position, State: r.State, Due: r.Due, Target: r.Target, Refused: r.Refused, Timestamp: r.Timestamp,
		Expires: r.Expires, Attempt: r.Attempt, Size: r.Size, Key: new("***"), KeyEncoding: withheld,
	}
}

func (s *Server) scan(r *http.Request, use func(context.Context, pendingService) (any, error)) (any, error) {
	return call(s, r, &s.scans, s.log, s.openPending, use)
}

func (s *Server) list(r *http.Request) (_ any, err error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	query := pending.Query{Limit: cmp.Or(q.Number("most", maxPage), defaultPage), Cursor: q.Text("after")}
	if query.Filter, err = s.readFilter(r, q); err != nil {
		return nil, err
	}
	return s.scan(r, func(ctx context.Context, service pendingService) (any, error) {
		listing, err := service.List(ctx, query, nil)
		if err == nil && !s.trusted(r) {
			for i, record := range listing.Records {
				listing.Records[i] = withhold(record)
			}
		}
		return listing, err
	})
}

func (s *Server) stats(r *http.Request) (_ any, err error) {
	q := httpapi.ParseQuery(r.URL.RawQuery)
	var query pending.StatsQuery
	if step := q.Optional("step"); step != nil {
		query.Step, err = parseDuration("step", *step)
		q.Add(err)
	}
	if query.Filter, err = s.readFilter(r, q); err != nil {
		return nil, err
	}
	return s.scan(r, func(ctx context.Context, service pendingService) (any, error) { return service.Stats(ctx, query, nil) })
}

func (s *Server) show(r *http.Request) (any, error) {
	at, err := httpapi.Position(r)
	if err != nil {
		return nil, err
	}
	return s.scan(r, func(ctx context.Context, service pendingService) (any, error) {
		d, err := service.Show(ctx, at, nil)
		switch {
		case err != nil:
		case !s.trusted(r):
			d.Record, d.Content = withhold(d.Record), nil
		case d.Content != nil && d.Content.Headers == nil:
			d.Content.Headers = []deadletter.Shown{}
		}
		return d, err
	})
}
