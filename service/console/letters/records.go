package letters

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/contentfilter"
)

var (
	recordsTemplate = newTemplate("records")
	recordTemplate  = newTemplate("record")
)

// recordList is a page of dead letters. It is not refreshed, because new dead letters would push ticked rows
// off the page.
type recordList struct {
	Query   parameters
	Route   string
	InGroup bool
	Topics  []deadletter.Backlog
	Kept    url.Values // the query parameters that the search form has no input field for
	Terms   []term     // descriptions of the filter conditions in the field Kept
	Clear   string     // the link that clears the filter; empty if no filter is set
	Invalid error
	filter  deadletter.Filter

	Selection  url.Values
	Total      int64 // -1: not counted
	Rows       []deadletter.Incident
	Next       string
	Miss       string // why a search by record key or content found nothing
	Unreadable string // the warning of dead letters that a filter by content could not search
}

func showRecords(ctx context.Context, r *request) (web.Response, error) {
	r.TrimKeys("key")
	list, err := listRecords(ctx, r, parametersOf(r.Form), recordsRoute, "")
	if err != nil {
		return nil, err
	}
	page := r.page(recordsTemplate, "Dead letters", list)
	if list.Invalid != nil {
		page.Status = http.StatusBadRequest
	}
	return page, nil
}

func listRecords(ctx context.Context, r *request, p parameters, route string, group deadletter.GroupID) (*recordList, error) {
	f := p.recordFilter(wall.Now())
	order := deadletter.Order{After: p.Text("after"), Most: pageSize}
	if err := r.permit(&f); err != nil {
		return nil, err
	}
	list := &recordList{
		Query: p, Route: route, InGroup: group != "", Topics: r.topics(), Kept: p.only("id", "range", "group", "at", "replay", "again", storeParameter), Invalid: p.End(),
		Terms: describe(&deadletter.Filter{Groups: f.Groups, Positions: f.Positions, Replay: f.Replay, DiedAgain: f.DiedAgain}), Total: -1,
	}
	if len(describe(&f)) > 0 || list.Invalid != nil {
		list.Clear = r.store().Bind(web.Link(route, "id", string(group)))
	}
	if list.InGroup {
		f.Groups = []deadletter.GroupID{group}
	}
	list.filter = f
	if list.Invalid != nil || list.InGroup && r.Partial { // The automatic refresh of an error group's page does not reload its dead letters.
		return list, nil
	}
	found, err := r.backend.List(ctx, f, order)
	if f.HasContent() && errors.Is(err, deadletter.ErrRequest) { // Keep the form, in which the filter can be narrowed.
		list.Invalid = err
		return list, nil
	}
	if err != nil {
		return nil, err
	}
	list.Rows = found.Incidents
	list.Selection = encode(&f)
	if len(list.Rows) == 0 && order.After == "" {
		list.Miss = dlqfilter.ExplainEmpty(ctx, r.backend, &f, found.Miss)
	}
	list.Selection.Del("at") // Remove the filter by position: the row checkboxes are also named "at", so it would look like ticked rows.
	if found.Next != "" {
		list.Next = p.With(route, "after", found.Next)
	}
	list.Unreadable = unreadableWarning(found.Unreadable)
	switch {
	case found.Next == "" && order.After == "":
		list.Total = int64(len(list.Rows))
	case f.Text == "": // Do not count the matches of a text search, because that may read every stored dead letter.
		err = list.count(ctx, r, f)
	}
	return list, err
}

// count counts the matches on all pages, unless a filter by content would have to read too many records for that.
func (l *recordList) count(ctx context.Context, r *request, f deadletter.Filter) error {
	counted, err := dlqfilter.Count(ctx, r.backend, f)
	if errors.Is(err, contentfilter.ErrTooMany) {
		return nil
	}
	l.Total = counted.Count
	l.Unreadable = unreadableWarning(counted.Unreadable)
	return err
}

const (
	maxOutcomes = 20
	// maxHeaders is how many headers a record's page shows. A record may have thousands.
	maxHeaders = 200
	// fetchTimeout limits how long a page waits for a dead letter's payload from Kafka. It is shorter than the page's own timeout
	// (quickTimeout), so that the page can still be shown with the error.
	fetchTimeout = 4 * time.Second
)

type recordDetail struct {
	deadletter.Incident
	CanEdit  bool
	Outcomes []deadletter.Outcome
	Fetched  *fetched // key, headers and value; nil at first, because the browser loads them in a second request
}

// fetched is a dead letter's key, headers and value, which are read from Kafka and not from the store.
type fetched struct {
	deadletter.DetailView
	Stacks      []recordview.Shown
	MoreHeaders int
	Err         error
}

func showRecord(ctx context.Context, r *request) (web.Response, error) {
	p := parametersOf(r.Form)
	at := p.position(p.Text("at"))
	if err := p.End(); err != nil {
		return nil, err
	}
	incident, err := r.backend.Get(ctx, at)
	if err != nil {
		return nil, err
	}
	d := &recordDetail{Incident: incident, CanEdit: r.backend.CanEdit()}
	if d.Outcomes, err = r.backend.Outcomes(ctx, at, maxOutcomes); err != nil {
		return nil, err
	}
	if r.Partial && r.Viewer.Trusted {
		d.Fetched = fetch(ctx, r, at)
	}
	return r.page(recordTemplate, "Dead letter "+at.String(), d), nil
}

func fetch(ctx context.Context, r *request, at delay.Position) *fetched {
	ctx, cancel := context.WithTimeoutCause(ctx, fetchTimeout, deadletter.ErrBrokers)
	defer cancel()
	f := &fetched{}
	f.DetailView, f.Err = r.backend.Show(ctx, at)
	f.MoreHeaders = max(len(f.Headers)-maxHeaders, 0)
	f.Headers = slices.DeleteFunc(f.Headers[:len(f.Headers)-f.MoreHeaders], func(h recordview.Shown) bool {
		// Show stack traces separately. The headers in which other frameworks store them all end in "stacktrace".
		stack := (h.Name == delay.HeaderErrorStack || strings.HasSuffix(h.Name, "stacktrace")) && h.Form == recordview.FormText && h.Text != ""
		if stack {
			f.Stacks = append(f.Stacks, h)
		}
		return stack
	})
	return f
}
