package records

import (
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/console/duechart"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

const hexParameter = "hex"

type field struct {
	Name, Label, Placeholder, Value, Error string
	IsTime                                 bool // the browser adds the chosen zone to a time that is typed without one
}

func newField(query url.Values, name, label, placeholder string) field {
	f := field{Name: name, Label: label, Placeholder: placeholder}
	switch values := nonEmpty(query[name]); len(values) {
	case 0:
	case 1:
		f.Value = values[0]
	default: // Picking one of the values could select the wrong records.
		f.Value = values[0]
		f.Error = "Give only one value."
	}
	return f
}

func timeField(query url.Values, name, label, placeholder string) field {
	f := newField(query, name, label, placeholder)
	f.IsTime = true
	return f
}

// topicsField returns a field that accepts several topics, repeated or separated by commas.
func topicsField(query url.Values, name, label, placeholder string) field {
	return field{Name: name, Label: label, Placeholder: placeholder, Value: strings.Join(nonEmpty(query[name]), ", ")}
}

func nonEmpty(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(s string) bool { return s == "" })
}

func (f *field) refuse(err error) {
	if err != nil && f.Error == "" {
		f.Error = "The value " + strings.TrimSuffix(err.Error(), ".") + "."
	}
}

// given returns a pointer to the form field's value, or nil if it is empty. In a pendingfilter.Form, nil means "not set".
func (f *field) given() *string {
	if f.Value == "" {
		return nil
	}
	return &f.Value
}

func (f *field) trimmed() *string {
	return (&field{Value: strings.TrimSpace(f.Value)}).given()
}

func (f *field) list() []string {
	if s := f.trimmed(); s != nil {
		return []string{*s}
	}
	return nil
}

// checkYear returns t in UTC. It marks the form field as invalid if the year is above 9999, which RFC 3339 cannot express.
func (f *field) checkYear(t time.Time) time.Time {
	if t.UTC().Year() > 9999 {
		f.refuse(errors.New("must be before the year 10000"))
	}
	return t.UTC()
}

// terms is a filter by content that has one input for each value, because a value may contain any separator.
type terms struct {
	Name, Label, Placeholder, Error string
	Values                          []string
}

func newTerms(query url.Values, name, label, placeholder string) terms {
	t := terms{Name: name, Label: label, Placeholder: placeholder}
	if values := nonEmpty(query[name]); len(values) > 0 {
		t.Values = values
	}
	return t
}

func (t *terms) refuse(err error) { t.Error = "The " + err.Error() + "." }

// Inputs returns the values, and an empty one for the next.
func (t terms) Inputs() []string { return slices.Concat(t.Values, []string{""}) }

// search holds the fields of the search form for pending records, and the filter parsed from them. Empty fields are ignored.
type search struct {
	Key, Name, ID, Target, Source, From, Before, Payload field
	Fields, Headers                                      terms
	Hex                                                  bool

	Filter pending.Filter // usable only if Valid reports true
}

func readSearch(query url.Values, now time.Time) *search {
	s := &search{
		Key: newField(query, "key", "Key", "exact key"), Name: newField(query, "name", "Name", "exact delay-name"),
		ID:     newField(query, "delay_id", "Delay ID", "topic/0/42/179…"),
		Target: topicsField(query, "target", "Target", "topic or pattern*"), Source: topicsField(query, "source", "Source", "topic or pattern*"),
		From:   timeField(query, duechart.FromParameter, "Due from", "now, -1h, 14:00"),
		Before: timeField(query, duechart.BeforeParameter, "Due before", "30m, 2026-12-24"),
		Fields: newTerms(query, "field", "JSON field", "customer.id=c9"), Headers: newTerms(query, "header", "Header", "tenant=acme"),
		Payload: newField(query, "payload", "Value contains", "any text"),
		Hex:     query.Get(hexParameter) != "",
	}
	form := pendingfilter.Form{
		Sources: s.Source.list(), Targets: s.Target.list(), Key: s.Key.given(), Name: s.Name.given(),
		DueFrom: s.From.trimmed(), DueBefore: s.Before.trimmed(),
		Fields: s.Fields.Values, Headers: s.Headers.Values, Payload: s.Payload.given(),
	}
	if s.Hex {
		form.KeyHex = form.Key
		form.Key = nil
	}
	if s.ID.Value != "" {
		form.DelayID = new(strings.TrimSpace(s.ID.Value))
	}
	f, errs := form.Parse(now.UTC(), pendingfilter.ServerPatterns)
	inputs := map[string]interface{ refuse(error) }{
		"sources": &s.Source, "targets": &s.Target, "key_hex": &s.Key, "name": &s.Name, "delay_id": &s.ID, "due_from": &s.From, "due_before": &s.Before,
		"fields": &s.Fields, "headers": &s.Headers, "payload": &s.Payload,
	}
	for _, e := range errs {
		inputs[e.Field].refuse(e.Err)
	}
	f.DueFrom = s.From.checkYear(f.DueFrom)
	f.DueBefore = s.Before.checkYear(f.DueBefore)
	s.Filter = f
	return s
}

func (s *search) fields() []*field {
	return []*field{&s.Key, &s.Name, &s.ID, &s.Target, &s.Source, &s.From, &s.Before, &s.Payload}
}

// Valid reports whether no field has an error.
func (s *search) Valid() bool {
	return s.Fields.Error+s.Headers.Error == "" && !slices.ContainsFunc(s.fields(), func(f *field) bool { return f.Error != "" })
}

// Empty reports whether the search matches every record.
func (s *search) Empty() bool { return s.Filter.IsEmpty() }

// Query returns the search's URL parameters, with the values as the user typed them.
func (s *search) Query() url.Values {
	query := url.Values{}
	for _, f := range s.fields() {
		if f.Value != "" {
			query.Set(f.Name, f.Value)
		}
	}
	for _, t := range []terms{s.Fields, s.Headers} {
		for _, value := range t.Values {
			query.Add(t.Name, value)
		}
	}
	if s.Hex {
		query.Set(hexParameter, "1")
	}
	return query
}

// History returns the link to the history of the search's key, delay-id or name, or "" if it has none.
func (s *search) History() string {
	f := &s.Filter
	manyKeys := f.NullKey || f.CutKey
	switch {
	case f.Key != nil && !manyKeys:
		return web.Link(historyRoute, "by", "key", "q", notation.FormatKey(f.Key))
	case f.ID != nil:
		return web.Link(historyRoute, "q", f.ID.String())
	case f.Name != nil:
		return web.Link(historyRoute, "by", "name", "q", s.Name.Value)
	}
	return ""
}

// AsPosition returns the link that finds the search's key as a position, or "" if it does not look like one.
func (s *search) AsPosition() string {
	if _, err := pendingfilter.Position(s.Key.Value); err != nil {
		return ""
	}
	return web.Link(historyRoute, "q", s.Key.Value)
}

// Folded counts the filters that are set under "More filters".
func (s *search) Folded() int {
	query := s.Query()
	query.Del(s.Key.Name)
	return len(query)
}

// resolved returns the search's parameters with absolute times, so that they select the same records later.
func (s *search) resolved() url.Values {
	query := s.Query()
	for name, t := range map[string]time.Time{s.From.Name: s.Filter.DueFrom, s.Before.Name: s.Filter.DueBefore} {
		if !t.IsZero() {
			query.Set(name, t.Format(time.RFC3339Nano))
		}
	}
	return query
}

// with returns a copy of a query with pairs of name and value set. Empty values are left out.
func with(query url.Values, pairs ...string) url.Values {
	all := url.Values{}
	maps.Copy(all, query)
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			all.Set(pairs[i], pairs[i+1])
		}
	}
	return all
}
