package records

import (
	"cmp"
	"errors"
	"net/url"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/duechart"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pending"
)

const (
	pageSize = 50
	// unaskedRead limits how many source offsets the page reads for its initial list of pending records. To read more, the user
	// must start a search. This many take a fraction of a second, while millions would keep a core busy for long.
	unaskedRead = 200_000

	// searchParameter is the URL parameter that tells the page to list the pending records, however many offsets it must read for
	// that. Setting any filter has the same effect.
	searchParameter = "search"
	cursorParameter = "after"

	chartRegion     = "due-chart"
	resultsRegion   = "results"
	schedulesRegion = "matching-schedules"
)

var listTemplate = newTemplate("list")

type listView struct {
	Search *search
	Self   string // the page's URL
	Range  string // the chart's time range, which the search form passes on
	Chart  *chartView

	// At most one of the fields Listing, TooLong and Problem is set. If none is, the results are not loaded yet.
	Listing *pending.Listing
	TooLong int64 // how many offsets the listing would have to read; set only if that exceeds unaskedRead
	Problem *problem

	// SchedulesLink lists the schedules that the search matches. It is empty if the search names none.
	SchedulesLink string
	Schedules     *pending.Schedules // nil until they are loaded

	Matching    map[string]string // for each action, the link that applies it to all matching records
	First, Next string            // links to the first and the next page of results, or empty
}

type chartView struct {
	duechart.View

	Scope   *scope.Scope
	Open    bool   // the user has chosen a range, a bar or a member; otherwise the chart is folded, to leave room for the records
	DueLink string // the link to the records that are already due
	Problem *problem
}

func (p *pages) list(r *web.Request) (web.Response, error) {
	r.TrimKeys("key", "name")
	v := &listView{Search: readSearch(r.Form, wall.Now()), Self: web.LinkQuery(listRoute, r.Form), Range: r.Form.Get(duechart.RangeParameter)}
	if caller(r).MayFilter(&v.Search.Filter) != nil {
		return nil, web.ErrWithheld
	}
	page := web.Page{Template: listTemplate, Section: web.Pending, Title: "Pending records", Data: v}
	if v.Search.Valid() && v.Search.Filter.NamesSchedules() && !r.Form.Has(cursorParameter) {
		v.SchedulesLink = schedulesLink(&v.Search.Filter)
	}
	// The browser fetches each region from the same URL, so that none waits for another.
	region := r.Header.Get("HX-Target")
	if !r.Partial || region == chartRegion {
		v.Chart = p.chart(r, v)
		return page, nil
	}
	if region != schedulesRegion && v.Search.Valid() {
		p.search(r, v)
	}
	if region != resultsRegion && v.SchedulesLink != "" {
		v.Schedules = p.matchingSchedules(r, v.Search.Filter)
	}
	return page, nil
}

func (p *pages) matchingSchedules(r *web.Request, f pending.Filter) *pending.Schedules {
	found, err := p.service.MatchingSchedules(r.Context(), caller(r), f)
	if err != nil {
		return &pending.Schedules{NotChecked: err.Error()}
	}
	return cmp.Or(found, &pending.Schedules{})
}

// schedulesLink returns the link to the list of schedules with the same filter.
func schedulesLink(f *pending.Filter) string {
	query := url.Values{"target": f.Targets, "header": f.Content.Headers, "field": f.Content.Fields}
	if f.Key != nil {
		query.Set("key", notation.FormatKey(f.Key))
	}
	if f.Content.Payload != "" {
		query.Set("payload", f.Content.Payload)
	}
	return web.LinkQuery(string(web.Schedules), query)
}

func (p *pages) search(r *web.Request, v *listView) {
	q := pending.Query{Filter: v.Search.Filter, Limit: pageSize, Count: r.Viewer.CanChange, Cursor: r.Form.Get(cursorParameter), LastErrors: true}
	if v.Search.Empty() && q.Cursor == "" && !r.Form.Has(searchParameter) {
		q.MaxRead = unaskedRead
	}
	listing, err := p.service.List(r.Context(), caller(r), q)
	if long, is := errors.AsType[*pending.TooLongError](err); is {
		v.TooLong = long.Offsets
		return
	}
	if err != nil {
		v.Problem = explain(err, v.Self)
		return
	}
	v.Listing = listing
	v.Matching = map[string]string{}
	for _, action := range actions {
		all := selection{Action: action, Matching: true, Search: v.Search}
		v.Matching[string(action)] = web.LinkQuery(changeRoute, all.Query())
	}
	query := with(v.Search.Query(), duechart.RangeParameter, v.Range, searchParameter, "1")
	if q.Cursor != "" {
		v.First = web.LinkQuery(listRoute, query)
	}
	if listing.Next != "" {
		v.Next = web.LinkQuery(listRoute, with(query, cursorParameter, listing.Next))
	}
}

// chart builds the chart of records by due time.
func (p *pages) chart(r *web.Request, v *listView) *chartView {
	s := scope.Of(r, p.group)
	if s.Kafka.Lost {
		why := cmp.Or(s.Kafka.Why, "no broker has answered in the last seconds")
		return &chartView{Problem: &problem{Title: "Kafka does not answer", Text: why, Fix: "The chart returns when a broker does."}}
	}
	query := with(v.Search.Query(), duechart.RangeParameter, v.Range)
	c := &chartView{View: duechart.New(s.Forecast, listRoute, query), Scope: s, Open: v.Range != "" || r.Member != ""}
	c.AddRuns(p.group.Runs(r.Context()), s.Member != nil, wall.Now())
	query.Del(duechart.FromParameter)
	c.DueLink = web.LinkQuery(listRoute, with(query, duechart.BeforeParameter, "now"))
	return c
}
