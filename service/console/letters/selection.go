package letters

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/recordview/contentfilter"
)

// parameters is a parser of form parameters. It rejects unknown names, because ignoring a mistyped filter could select too much.
type parameters struct {
	*httpapi.Query
	// Values holds the parameters that are not empty, to fill input fields and build links.
	Values url.Values
}

func parametersOf(form url.Values) parameters {
	values := url.Values{}
	for name, all := range form {
		for _, v := range all {
			if v != "" && name != "csrf" && name != "once" {
				values.Add(name, v)
			}
		}
	}
	p := parameters{httpapi.ParseQuery(values.Encode()), values}
	p.Take(storeParameter) // Mark the parameter as known; request.checkStore reads it.
	return p
}

// With returns a link to route, with p as its query. The optional arguments are pairs of name and value that override query
// parameters. An empty value removes the parameter.
func (p parameters) With(route string, pairs ...string) string {
	values := maps.Clone(p.Values)
	for i := 0; i+1 < len(pairs); i += 2 {
		values.Set(pairs[i], pairs[i+1])
		if pairs[i+1] == "" {
			values.Del(pairs[i])
		}
	}
	return web.LinkQuery(route, values)
}

func (p parameters) only(names ...string) url.Values {
	values := maps.Clone(p.Values)
	maps.DeleteFunc(values, func(name string, _ []string) bool { return !slices.Contains(names, name) })
	return values
}

// parameterNames maps the fields of a dlqfilter.Form to the parameter names that error messages show.
var parameterNames = map[string]string{"topics": "topic:", "classes": "class:", "groups": "group:", "states": "state:", "key_hex": "key:"}

// filter parses a filter from the form. It leaves out the parameter "state", whose values differ
// for error groups and dead letters. A time without a zone is in UTC.
func (p parameters) filter(now time.Time) deadletter.Filter { return p.filterIn(nil, now) }

// recordFilter parses a filter of dead letters from the form, including the parameter "state".
func (p parameters) recordFilter(now time.Time) deadletter.Filter {
	return p.filterIn(p.Take("state"), now)
}

func (p parameters) filterIn(states []string, now time.Time) deadletter.Filter {
	form := dlqfilter.Form{
		Topics: notation.Split(strings.Join(p.Take("topic"), ",")), Groups: p.Take("group"), States: states,
		Since: p.trimmed("since"), Until: p.trimmed("until"),
		Key: p.Optional("key"), Text: p.Text("text"), Replay: p.Text("replay"), DiedAgain: p.Text("again"),
		Fields: p.Take("field"), Headers: p.Take("header"), Payload: p.Optional("payload"),
	}
	if p.Text("hex") != "" {
		form.KeyHex = form.Key
		form.Key = nil
	}
	for _, class := range p.Take("class") {
		class = strings.TrimSpace(class)
		if class != "" {
			form.Classes = append(form.Classes, class)
		}
	}
	f, errs := form.Parse(now.UTC())
	errs.Add("classes", dlqops.CheckText(f.Classes...))
	errs.Add("field", dlqops.CheckText(f.Fields...))
	errs.Add("header", dlqops.CheckText(f.Headers...))
	errs.Add("payload", dlqops.CheckText(f.Payload))
	f.Positions = notation.List(&errs, "at", p.Take("at"), dlqfilter.Position)
	p.Add(errs.Join(parameterNames))
	return f
}

func (p parameters) trimmed(name string) *string {
	if s := strings.TrimSpace(p.Text(name)); s != "" {
		return &s
	}
	return nil
}

func (p parameters) position(text string) delay.Position {
	at, err := dlqfilter.Position(text)
	p.Complain("at", err)
	return at
}

func (p parameters) count(name string) int64 {
	text := strings.TrimSpace(p.Text(name))
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil && text != "" {
		p.Complain(name, fmt.Errorf("is %.40q, must be a whole number", text))
	}
	return int64(n)
}

// permit refuses a search by record key, content or error text if the viewer may not see record data. The matches would reveal that data.
func (r *request) permit(f *deadletter.Filter) error {
	if !r.Viewer.Trusted && (f.Key != nil || f.Text != "" || f.HasContent()) {
		return web.ErrWithheld
	}
	return nil
}

// encode converts a filter to the parameters that recordFilter reads. Times become absolute, so that the
// selection stays the same while its preview is open.
func encode(f *deadletter.Filter) url.Values {
	values := url.Values{
		"topic": f.Topics, "class": f.Classes, "text": {f.Text}, "replay": {f.Replay}, "again": {f.DiedAgain},
		"field": f.Fields, "header": f.Headers, "payload": {f.Payload},
	}
	for _, id := range f.Groups {
		values.Add("group", string(id))
	}
	for _, at := range f.Positions {
		values.Add("at", at.String())
	}
	for _, state := range f.States {
		values.Add("state", string(state))
	}
	for name, t := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !t.IsZero() {
			values.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	if f.Key != nil {
		values.Set("key", f.KeyText())
	}
	return parametersOf(values).Values
}

type term struct {
	Label, Value, Link string
	Time               time.Time // set instead of Value
	Secret             bool      // only a trusted viewer may see the value
}

// maxTerms is how many values of one filter field are listed. A longer list is only counted.
const maxTerms = 3

// describe returns a filter's conditions in words, including conditions that only the API and the command line can set.
func describe(f *deadletter.Filter) (terms []term) {
	terms = appendTerms(terms, "record", f.Positions, func(at string) string { return web.Link(recordRoute, "at", at) })
	terms = appendTerms(terms, "error group", f.Groups, func(id string) string { return web.Link(groupRoute, "id", id) })
	terms = appendTerms(terms, "topic", f.Topics, nil)
	terms = appendTerms(terms, "class", f.Classes, nil)
	terms = appendTerms(terms, "reason", f.Reasons, nil)
	terms = appendTerms(terms, "state", f.States, nil)
	terms = appendContent(terms, "field", f.Fields)
	terms = appendContent(terms, "header", f.Headers)
	for _, t := range []term{
		{Label: "value contains", Value: f.Payload, Secret: true},
		{Label: "consumer group", Value: f.TargetGroup},
		{Label: "error contains", Value: f.Text, Secret: true},
		{Label: "selected by replay", Value: f.Replay, Link: progressLink(f.Replay)},
		{Label: "failed again after replay", Value: f.DiedAgain, Link: progressLink(f.DiedAgain)},
	} {
		if t.Value != "" {
			terms = append(terms, t)
		}
	}
	if f.Key != nil {
		terms = append(terms, term{Label: "key", Value: f.KeyText(), Secret: true})
	}
	if !f.Since.IsZero() {
		terms = append(terms, term{Label: "since", Time: f.Since})
	}
	if !f.Until.IsZero() {
		terms = append(terms, term{Label: "before", Time: f.Until})
	}
	return terms
}

// appendTerms lists values, or counts them if they are many. link may be nil.
func appendTerms[T any](terms []term, label string, values []T, link func(string) string) []term {
	if len(values) > maxTerms {
		plural := label + "s"
		if strings.HasSuffix(label, "s") {
			plural = label + "es"
		}
		return append(terms, term{Label: web.Plural(len(values), label, plural)})
	}
	for i, v := range values {
		t := term{Label: label, Value: fmt.Sprint(v)}
		if i > 0 {
			t.Label = "or"
		}
		if link != nil {
			t.Link = link(t.Value)
		}
		terms = append(terms, t)
	}
	return terms
}

// appendContent lists the filters on fields or headers.
func appendContent(terms []term, label string, filters []string) []term {
	for _, same := range contentfilter.ByName(filters) {
		for _, t := range appendTerms(nil, label, same, nil) {
			t.Secret = t.Value != ""
			terms = append(terms, t)
		}
	}
	return terms
}

// unreadableWarning returns the warning of n dead letters that a filter by content could not search, or "".
func unreadableWarning(n int64) string {
	if n == 0 {
		return ""
	}
	return contentfilter.Warning(n) + "."
}

func progressLink(id string) string { return web.Link(progressRoute, "id", id) }

type pager struct {
	From, To       int // the numbers of the page's first and last row, counted from 1
	Previous, Next string
}

// maxPage is the highest page number. It keeps the row offset from overflowing.
const maxPage = 1 << 20

func (p parameters) offset(name string, size int) int {
	return max(p.Number(name, maxPage)-1, 0) * size
}

func (p parameters) pager(route, name string, offset, size, n int, more bool) pager {
	g := pager{From: offset + 1, To: offset + n}
	page := offset/size + 1
	if more {
		g.Next = p.With(route, name, strconv.Itoa(page+1))
	}
	if offset > 0 {
		g.Previous = p.With(route, name, strconv.Itoa(offset/size))
	}
	return g
}
