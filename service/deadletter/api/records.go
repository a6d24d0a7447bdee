package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/httpapi"
)

const (
	recordsPath = "/records"
	// recordsBytes limits the records of one answer. They are in the service's memory several times: read, formatted and encoded.
	recordsBytes = 4 << 20
)

// RecordsRequest is the body of a request for the records of several dead letters.
type RecordsRequest struct {
	Positions []delay.Position `json:"positions"`
}

// records answers with the first of the requested dead letters: as many as fit in recordsBytes, and at least one.
func (s *Server) records(r *http.Request) (any, error) {
	var body RecordsRequest
	if err := httpapi.ReadBody(r, &body, "positions"); err != nil {
		return nil, err
	}
	if n := len(body.Positions); n == 0 || n > MostListed {
		return nil, badRequest(fmt.Errorf("positions: has %d values, must have 1 to %d", n, MostListed))
	}
	if slices.ContainsFunc(body.Positions, func(p delay.Position) bool { return p.Offset < 0 }) {
		return nil, badRequest(errors.New("positions: each must be topic/partition/offset"))
	}
	incidents, err := s.firstIncidents(r.Context(), body.Positions)
	if err != nil {
		return nil, err
	}
	var all []deadletter.DetailView
	err = s.ops.ShowEach(r.Context(), incidents, func(e deadletter.DetailView) error {
		e.Headers = nonNil(e.Headers)
		all = append(all, e)
		return nil
	})
	return all, err
}

func (s *Server) firstIncidents(ctx context.Context, positions []delay.Position) ([]deadletter.Incident, error) {
	listing, err := s.ops.List(ctx, deadletter.Filter{Positions: positions}, deadletter.Order{Most: len(positions)})
	if err != nil {
		return nil, err
	}
	listed := map[delay.Position]deadletter.Incident{}
	for _, i := range slices.Backward(listing.Incidents) { // If a topic was recreated, the newest at a position counts.
		listed[i.Position] = i
	}
	var first []deadletter.Incident
	bytes := 0
	for _, p := range positions {
		i, found := listed[p]
		if !found {
			if i, err = s.ops.Get(ctx, p); err != nil {
				return nil, err
			}
		}
		bytes += i.Size
		if bytes > recordsBytes && len(first) > 0 {
			break
		}
		first = append(first, i)
	}
	return first, nil
}

// ShowEach implements deadletter.Operations.
func (c *client) ShowEach(ctx context.Context, all []deadletter.Incident, take func(deadletter.DetailView) error) error {
	for len(all) > 0 {
		var body RecordsRequest
		for i := range min(len(all), MostListed) {
			body.Positions = append(body.Positions, all[i].Position)
		}
		shown, err := post[[]deadletter.DetailView](ctx, c, recordsPath, body)
		if err != nil {
			return err
		}
		if len(shown) == 0 || len(shown) > len(body.Positions) {
			return fmt.Errorf("unexpected response from %s: %d records for %d positions", c.base, len(shown), len(body.Positions))
		}
		for _, e := range shown {
			if err := take(e); err != nil {
				return err
			}
		}
		all = all[len(shown):]
	}
	return nil
}
