package letters

import (
	"context"
	"net/http"
	"net/url"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

var groupsTemplate = newTemplate("groups")

type groupList struct {
	Query    parameters
	Topics   []deadletter.Backlog
	Invalid  error
	Filtered bool
	Records  string // the link to the records that the filter selects
	// Selection has the conditions that also apply to a group's records. The others only select groups.
	Selection url.Values

	Total, Open int64
	Groups      []groupRow
	Pager       pager
	Miss        string // why a search by record key found nothing
	Unsearched  int64  // see deadletter.GroupPage
}

type groupRow struct {
	deadletter.Group
	Link  string
	Day   int64 // the number of dead letters in the last 24 hours
	Trend web.Sparkline
}

func showGroups(ctx context.Context, r *request) (web.Response, error) {
	r.TrimKeys("key")
	p := parametersOf(r.Form)
	q := deadletter.GroupQuery{
		Filter: p.filter(wall.Now()), Order: deadletter.GroupOrder(p.Text("sort")), Offset: p.offset("page", pageSize), Limit: pageSize,
	}
	q.States = []deadletter.GroupState{deadletter.GroupOpen, deadletter.GroupAcknowledged}
	if names := p.Take("state"); names != nil {
		states, errs := dlqfilter.GroupStates(names)
		q.States = states
		p.Add(errs.Join(parameterNames))
	}
	if err := r.permit(&q.Filter); err != nil {
		return nil, err
	}
	list := &groupList{
		Query: p, Topics: r.topics(), Filtered: len(describe(&q.Filter)) > 0, Records: p.With(recordsRoute, "state", "", "sort", "", "page", ""),
	}
	page := r.page(groupsTemplate, "Dead letters", list)
	list.Invalid = p.End()
	if list.Invalid != nil {
		page.Status = http.StatusBadRequest
		return page, nil
	}
	found, err := r.backend.GroupPage(ctx, q)
	if err != nil {
		return nil, err
	}
	if len(found.Groups) == 0 && q.Offset > 0 {
		return web.Redirect{To: p.With(groupsRoute, "page", "")}, nil // The page number is past the end of the list.
	}
	if len(found.Groups) == 0 {
		list.Miss = dlqfilter.ExplainNoGroups(ctx, r.backend, &q.Filter, q.States)
	}
	list.Total = found.Total
	list.Open = found.Open
	list.Unsearched = found.Unsearched
	list.Pager = p.pager(groupsRoute, "page", q.Offset, pageSize, len(found.Groups), int64(q.Offset+pageSize) < found.Total)
	narrowing := []string{"key", "since", "until", "replay", "again"}
	list.Selection = parameters{Values: encode(&q.Filter)}.only(narrowing...)
	narrowed := parameters{Values: p.only(append(narrowing, "hex")...)}
	for _, g := range found.Groups {
		list.Groups = append(list.Groups, rowOf(&g, narrowed.With(groupRoute, "id", string(g.ID))))
	}
	return page, nil
}

func rowOf(g *deadletter.GroupTrend, link string) groupRow {
	row := groupRow{Group: g.Group, Link: link}
	for _, n := range g.Hours {
		row.Day += n
		row.Trend.Values = append(row.Trend.Values, float64(n))
	}
	row.Trend.Label = web.Plural(row.Day, "dead letter") + " in the last 24 hours"
	return row
}
