package records

import (
	"errors"
	"net/url"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

const (
	historyRoute          = "history"
	historyProgressRegion = "history-progress"
	// stoppedParameter shows the form without searching. Going to that page ends the browser's request, and so its search.
	stoppedParameter = "stopped"
)

var historyTemplate = newTemplate("history")

// historyForm holds the fields of the search for a history.
type historyForm struct {
	Text, By, Since, Source field
	KeyPartitionOnly        bool
}

func readHistoryForm(query url.Values) *historyForm {
	return &historyForm{
		Text: newField(query, "q", "Search for", "order-4711"), By: newField(query, "by", "As", ""),
		Since: timeField(query, "since", "Written since", "2h, 2026-12-24"), Source: topicsField(query, "source", "Source", "topic or pattern*"),
		KeyPartitionOnly: query.Get("key_partition_only") == "true",
	}
}

// by returns what the text stands for. It is empty for a key that may also be a position.
func (f *historyForm) by() string {
	if _, err := pending.ParseID(f.Text.Value); err == nil && f.By.Value == "" {
		return "delay_id"
	}
	return f.By.Value
}

// parse returns the form's query, and marks the fields that are not valid.
func (f *historyForm) parse(now time.Time) (q history.Query, valid bool) {
	form := pendingfilter.Form{Sources: f.Source.list(), KeyPartitionOnly: f.KeyPartitionOnly}
	switch f.by() {
	case "":
		form.Key = f.Text.given()
		q.KeyOrPosition = true
	case "key":
		form.Key = f.Text.given()
	case "name":
		form.Name = f.Text.given()
	case "delay_id":
		form.DelayID = f.Text.trimmed()
	default:
		f.By.refuse(errors.New("must be key, name or delay_id"))
	}
	filter, errs := form.Parse(now, pendingfilter.ServerPatterns)
	q.Filter = filter
	for _, e := range errs {
		if e.Field == "sources" {
			f.Source.refuse(e.Err)
		} else {
			f.Text.refuse(e.Err)
		}
	}
	if since := f.Since.trimmed(); since != nil {
		var err error
		q.Since, err = notation.AgeOrTime(*since, now)
		f.Since.refuse(err)
	}
	return q, f.Text.Error+f.By.Error+f.Since.Error+f.Source.Error == ""
}

// asName returns the query that takes the text as a name. It reports false if the form says what the text is, or no name is like it.
func (f *historyForm) asName() (history.Query, bool) {
	if f.by() != "" || f.KeyPartitionOnly {
		return history.Query{}, false
	}
	named := *f
	named.By.Value = "name"
	return named.parse(wall.Now().UTC())
}

// searchProgress says how far a search has read.
type searchProgress struct {
	page        string // the URL of the search
	Read, Total int64
}

type historyView struct {
	Form       *historyForm
	Self, Stop string
	Limit      int
	Stopped    bool
	Searches   bool

	NamesSearched bool   // no record has the text as its key, so it was also searched for as a name
	Name          string // the text, if the Timeline or the Problem comes from a search for a name

	// At most one of these is set.
	Progress *searchProgress
	Timeline *timeline
	Problem  *problem
}

func (p *pages) history(r *web.Request) (web.Response, error) {
	if !r.Viewer.Trusted {
		return nil, web.ErrWithheld
	}
	if r.Form.Get("by") != "delay_id" {
		r.TrimKeys("q")
	}
	v := &historyView{
		Form: readHistoryForm(r.Form), Limit: history.Limit, Stopped: r.Form.Has(stoppedParameter),
		Self: web.LinkQuery(historyRoute, r.Form), Stop: web.LinkQuery(historyRoute, with(r.Form, stoppedParameter, "1")),
	}
	q, valid := v.Form.parse(wall.Now().UTC())
	asked := v.Form.Text.Value != "" && !v.Stopped
	v.Searches = asked && valid
	switch {
	case !v.Searches || !r.Partial:
	case r.Header.Get("HX-Target") == historyProgressRegion:
		if running := p.running.Load(); running != nil && running.page == v.Self {
			v.Progress = running
		}
	default:
		p.readHistory(r, v, q)
	}
	return web.Page{Template: historyTemplate, Title: "History", Data: v}, nil
}

// readHistory runs the form's search. If no record has the text as its key, it may be a name, as the Pending page shows it.
func (p *pages) readHistory(r *web.Request, v *historyView, q history.Query) {
	found, err := p.searchHistory(r, v.Self, q)
	byName, mayBeName := v.Form.asName()
	if mayBeName && err == nil && foundNothing(found) {
		v.NamesSearched = true
		named, nameErr := p.searchHistory(r, v.Self, byName)
		if nameErr != nil || !foundNothing(named) {
			q = byName
			found = named
			err = nameErr
		}
	}
	if q.Filter.Name != nil {
		v.Name = v.Form.Text.Value
	}
	if err != nil {
		v.Problem = explain(err, v.Self)
		return
	}
	v.Timeline = &timeline{found}
}

// foundNothing reports whether a search saw neither a record nor a schedule, although it could read every source partition.
func foundNothing(t *history.Timeline) bool {
	return len(t.Events) == 0 && !t.Schedules.AnyEver() && !t.HasFailures()
}

// searchHistory reads a history, and publishes its progress for the given page.
func (p *pages) searchHistory(r *web.Request, page string, q history.Query) (*history.Timeline, error) {
	var last *searchProgress
	found, err := p.service.History(r.Context(), caller(r), q, func(read, total int64) {
		last = &searchProgress{page: page, Read: read, Total: total}
		p.running.Store(last)
	})
	p.running.CompareAndSwap(last, nil)
	return found, err
}
