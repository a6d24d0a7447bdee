package records

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

const (
	actionParameter   = "action"
	positionParameter = "at"
	// matchingParameter is the URL parameter that applies a cancel, reschedule or release to all records that match the search.
	// Without it, only the checked rows are changed.
	matchingParameter = "matching"
	dueParameter      = "due"
	limitParameter    = "limit"
	// byContent ends the action of a change that filters by content. During a rolling upgrade the form may be posted to
	// a member of another version, which expects this name.
	byContent = "-by-content"
)

var actions = []pending.Action{pending.Cancel, pending.Reschedule, pending.Release}

// selection is a requested cancel, reschedule or release with its records, parsed from a URL.
type selection struct {
	Action    pending.Action
	Positions []delay.Position
	Matching  bool
	Search    *search
	Due       field // the form field for the new due time of a reschedule
	NewDue    time.Time
	Limit     field // the form field that restricts the change to the first N matching records
	first     int   // the number in the form field Limit; 0: change all matching records
}

func readSelection(query url.Values, now time.Time) (*selection, error) {
	action, needsContent := strings.CutSuffix(query.Get(actionParameter), byContent)
	s := &selection{
		Action: pending.Action(action), Matching: query.Get(matchingParameter) != "",
		Search: readSearch(query, now), Due: timeField(query, dueParameter, "New due time", "2h, 7d, 2026-12-24 10:00"),
		Limit: newField(query, limitParameter, "Limit", "all matches"),
	}
	var err error
	if s.Positions, err = pendingfilter.Positions(query[positionParameter]); err != nil {
		return nil, web.Invalid(err)
	}
	if text := s.Limit.trimmed(); text != nil {
		if s.first, err = strconv.Atoi(*text); err != nil || s.first < 0 || s.first > pending.MaxLimit {
			s.Limit.refuse(fmt.Errorf("must be a number from 1 to %d, or empty for all matches", pending.MaxLimit))
		}
	}
	switch {
	case !slices.Contains(actions, s.Action):
		return nil, web.Invalid(fmt.Errorf("the action %.40q is unknown: use cancel, reschedule or release", s.Action))
	case needsContent && s.Search.Filter.Content.IsEmpty():
		return nil, web.Invalid(errors.New("the link has lost its filter by content: search again"))
	case s.Matching && s.Positions != nil:
		return nil, web.Invalid(errors.New("positions and matching exclude each other: use one"))
	case s.Action == pending.Reschedule && s.Due.trimmed() != nil:
		due, err := pendingfilter.Due(s.Due.Value, now.UTC())
		s.Due.refuse(err)
		s.NewDue = s.Due.checkYear(due)
	}
	return s, nil
}

func (s *selection) usable() bool { return s.Positions != nil || s.Matching && s.Search.Valid() }

// Verb returns the action's name, capitalised for a button.
func (s *selection) Verb() string {
	return strings.ToUpper(string(s.Action[:1])) + string(s.Action[1:])
}

// Back links to the list from which the records were selected.
func (s *selection) Back() string { return web.LinkQuery(listRoute, s.Search.Query()) }

// Query returns the URL parameters that select the records. It omits the limit, and the due time that a reschedule sets.
func (s *selection) Query() url.Values { return s.query(s.Search.Query()) }

// Preview links to the selection's preview.
func (s *selection) Preview() string { return web.LinkQuery(changeRoute, s.resolved()) }

// instead returns the same change for up to a page of other records, or nil if there are none.
func (s *selection) instead(positions []delay.Position) *selection {
	if len(positions) == 0 {
		return nil
	}
	other := *s
	other.Matching = false
	other.Positions = nil
	for _, at := range positions {
		if len(other.Positions) < pageSize && !slices.Contains(other.Positions, at) {
			other.Positions = append(other.Positions, at)
		}
	}
	return &other
}

// resolved returns the selection as URL parameters, with relative times such as "2h" made absolute.
func (s *selection) resolved() url.Values {
	query := s.query(s.Search.resolved())
	if !s.NewDue.IsZero() {
		query.Set(dueParameter, s.NewDue.Format(time.RFC3339Nano))
	}
	if s.Matching && s.first > 0 {
		query.Set(limitParameter, strconv.Itoa(s.first))
	}
	return query
}

func (s *selection) query(query url.Values) url.Values {
	query.Set(actionParameter, string(s.Action))
	if s.Matching {
		query.Set(matchingParameter, "1")
	}
	if s.Matching && !s.Search.Filter.Content.IsEmpty() {
		query.Set(actionParameter, string(s.Action)+byContent)
	}
	for _, at := range s.Positions {
		query.Add(positionParameter, at.String())
	}
	return query
}

func (s *selection) change(by string) pending.Change {
	c := pending.Change{Action: s.Action, Positions: s.Positions, Due: s.NewDue, By: by}
	if s.Matching {
		c.Filter = s.Search.Filter
		c.All = s.Search.Empty()
		c.Limit = s.first
	} else if s.Search.Valid() {
		c.Search = &s.Search.Filter
	}
	return c
}
