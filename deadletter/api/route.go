package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
)

// route is what is done for one method at one path.
type route struct {
	method, path string
	answer       func(*http.Request) (any, error)
	changes      bool // so it needs a token
	patient      bool // lasts as long as the client waits
}

// status is that of a success.
func (r *route) status() int {
	if r.path == "/silences" {
		return http.StatusNoContent
	}
	return http.StatusOK
}

func (s *Server) routes() []route {
	return []route{
		{method: "GET", path: "/openapi.yaml", answer: func(*http.Request) (any, error) { return document(description), nil }},
		{method: "GET", path: "/groups", answer: s.groups},
		{method: "GET", path: "/incidents", answer: s.list},
		{method: "GET", path: "/incidents/{topic}/{partition}/{offset}", answer: s.get},
		{method: "GET", path: "/incidents/{topic}/{partition}/{offset}/record", answer: s.show},
		{method: "GET", path: "/count", answer: s.count},
		{method: "GET", path: "/stats", answer: s.stats},
		{method: "POST", path: "/changes", answer: s.change, changes: true},
		{method: "POST", path: "/silences", answer: s.silence, changes: true},
		{method: "POST", path: "/plan", answer: s.plan},
		{method: "GET", path: "/replays", answer: s.listReplays},
		{method: "POST", path: "/replays", answer: s.startReplay, changes: true, patient: true},
		{method: "GET", path: "/replays/{id}", answer: s.showReplay},
		{method: "POST", path: "/replays/{id}", answer: s.steerReplay, changes: true, patient: true},
	}
}

// document is an answer that is no JSON.
type document []byte

// MostListed is how many incidents or replays there are on a page at most.
const MostListed = 1000

// Count is how many incidents a filter selects.
type Count struct {
	Count int64 `json:"count"`
}

// Silence keeps alerts about groups back until a time; without one they come again.
type Silence struct {
	Groups []deadletter.GroupID `json:"groups"`
	Until  time.Time            `json:"until,omitzero"`
	By     string               `json:"by"`
	Note   string               `json:"note,omitempty"`
}

func (s *Server) groups(r *http.Request) (any, error) {
	q := ask(r.URL.RawQuery)
	// The states are those of groups here: a filter's would be ignored.
	values, _ := q.take("states")
	var states []deadletter.GroupState
	for _, v := range values {
		states = append(states, deadletter.GroupState(v))
		switch deadletter.GroupState(v) {
		case deadletter.GroupOpen, deadletter.GroupAcknowledged, deadletter.GroupResolved:
		default:
			q.complain("states", fmt.Errorf("is %q, must be open, acknowledged or resolved", v))
		}
	}
	f := q.filter(s.options.Now())
	if err := q.end(); err != nil {
		return nil, err
	}
	groups, err := s.desk.Groups(r.Context(), f, states)
	return whole(groups), err
}

func (s *Server) list(r *http.Request) (any, error) {
	q := ask(r.URL.RawQuery)
	o := deadletter.Order{After: q.text("after"), Most: q.number("most", MostListed)}
	f := q.filter(s.options.Now())
	if err := q.end(); err != nil {
		return nil, err
	}
	listing, err := s.desk.List(r.Context(), f, o)
	listing.Incidents = whole(listing.Incidents)
	return listing, err
}

func (s *Server) get(r *http.Request) (any, error) {
	p, err := position(r)
	if err != nil {
		return nil, err
	}
	return s.desk.Get(r.Context(), p)
}

func (s *Server) show(r *http.Request) (any, error) {
	p, err := position(r)
	if err != nil {
		return nil, err
	}
	e, err := s.desk.Show(r.Context(), p)
	e.Headers = whole(e.Headers)
	return e, err
}

func (s *Server) count(r *http.Request) (any, error) {
	f, err := s.onlyFilter(r)
	if err != nil {
		return nil, err
	}
	n, err := s.desk.Count(r.Context(), f)
	return Count{n}, err
}

func (s *Server) stats(r *http.Request) (any, error) {
	f, err := s.onlyFilter(r)
	if err != nil {
		return nil, err
	}
	st, err := s.desk.Stats(r.Context(), f)
	for _, t := range []*[]deadletter.Tally{&st.Topics, &st.Reasons, &st.Classes, &st.Attempts, &st.Hours} {
		*t = whole(*t)
	}
	return st, err
}

func (s *Server) change(r *http.Request) (any, error) {
	var c deadletter.Change
	if err := read(r, &c, "action", "filter", "by"); err != nil {
		return nil, err
	}
	switch c.Action {
	case deadletter.Ack, deadletter.Resolve, deadletter.Discard, deadletter.Reopen:
	default:
		return nil, mistake{fmt.Errorf("action: is %q, must be ack, resolve, discard or reopen", c.Action)}
	}
	if err := errors.Join(signed(c.By, c.Note), check(&c.Filter)); err != nil {
		return nil, mistake{err}
	}
	return s.desk.Change(r.Context(), c)
}

func (s *Server) silence(r *http.Request) (any, error) {
	var q Silence
	if err := read(r, &q, "groups", "by"); err != nil {
		return nil, err
	}
	err := signed(q.By, q.Note)
	if len(q.Groups) == 0 {
		err = errors.Join(errors.New("groups: must not be empty"), err)
	}
	f := deadletter.Filter{Groups: q.Groups}
	if err := errors.Join(err, check(&f)); err != nil {
		return nil, mistake{err}
	}
	return nil, s.desk.Silence(r.Context(), q.Groups, q.Until, q.By, q.Note)
}

// onlyFilter reads a query that has nothing else.
func (s *Server) onlyFilter(r *http.Request) (deadletter.Filter, error) {
	q := ask(r.URL.RawQuery)
	f := q.filter(s.options.Now())
	return f, q.end()
}

func position(r *http.Request) (delay.Position, error) {
	p, err := delay.ParsePosition(r.PathValue("topic") + "/" + r.PathValue("partition") + "/" + r.PathValue("offset"))
	if err == nil {
		err = ask(r.URL.RawQuery).end()
	}
	if err != nil {
		return p, mistake{err}
	}
	return p, nil
}

// read takes a body apart. What is misspelt or forgotten is refused: no filter would mean
// everything, and whoever means that writes {}.
func read(r *http.Request, into any, required ...string) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return mistake{fmt.Errorf("the body: %w", err)}
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err = d.Decode(into); err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errors.New("unexpected data after the JSON object")
		}
	}
	if err != nil {
		return mistake{fmt.Errorf("the body: %s", strings.TrimPrefix(err.Error(), "json: "))}
	}
	var there map[string]json.RawMessage
	_ = json.Unmarshal(body, &there) // it went well just before
	var wrong []error
	for _, name := range required {
		if there[name] == nil {
			wrong = append(wrong, fmt.Errorf("%s: is missing", name))
		}
	}
	if hasNull(body) {
		wrong = append(wrong, errors.New("the body: null is not allowed: omit the field instead"))
	}
	if len(wrong) > 0 {
		return mistake{errors.Join(wrong...)}
	}
	return ask(r.URL.RawQuery).end()
}

// hasNull says whether there is a null in a text that is JSON.
func hasNull(text []byte) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	for {
		t, err := d.Token()
		if t == nil || err != nil {
			return err == nil
		}
	}
}

// signed checks what is kept of whoever changes something.
func signed(by, note string) error {
	var wrong []error
	if strings.TrimSpace(by) == "" {
		wrong = append(wrong, errors.New("by: is empty, must name the operator"))
	}
	if !plain(by + note) {
		wrong = append(wrong, fmt.Errorf("by or note: %w", errText))
	}
	return errors.Join(wrong...)
}

// whole makes a list that is empty one all the same: null is none.
func whole[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
