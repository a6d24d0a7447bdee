package targetpages

import (
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/web"
)

const (
	pageSize = 50
	// searchFrom is the smallest number of targets for which the page shows a search field.
	searchFrom = 15
)

var listTemplate = newTemplate("list")

type listView struct {
	table

	Name           string // the search text: a substring of the target's name
	Searchable     bool
	Matches        int
	Previous, Next string
	Backlogs       []status.TenantBacklog

	PausedTenants []status.PausedTenant // the latest that match the search
	MoreTenants   int
	HidesTenants  tenant.Mask
}

func (p *pages) list(r *web.Request) (web.Response, error) {
	v := &listView{table: p.readTable(r), Name: strings.TrimSpace(r.Form.Get("name"))}
	v.Searchable = len(v.Rows) >= searchFrom || v.Name != ""
	v.Rows = slices.DeleteFunc(v.Rows, func(r *row) bool { return !v.matches(r.Name) })
	slices.SortStableFunc(v.Rows, func(a, b *row) int { return a.rank() - b.rank() })
	page, _ := strconv.Atoi(r.Form.Get("page")) // An invalid number gives the first page.
	v.turnTo(page)
	if v.Problem == nil {
		v.Backlogs = v.Scope.TenantBacklogs(r.Viewer.Trusted)
		v.addPausedTenants(r.Viewer.Trusted)
	}
	return web.Page{Template: listTemplate, Section: web.Targets, Title: "Targets", Data: v}, nil
}

// addPausedTenants searches the names as they are shown, so that a search reveals no hidden one.
func (v *listView) addPausedTenants(trusted bool) {
	v.HidesTenants = v.Scope.Whole.TenantMask(trusted)
	all := status.PausedTenants(v.Scope.Stored.Tenants, v.HidesTenants)
	v.Searchable = v.Searchable || len(all) >= searchFrom
	all = slices.DeleteFunc(all, func(t status.PausedTenant) bool { return !v.matches(t.Name()) })
	v.PausedTenants = all[:min(len(all), pageSize)]
	v.MoreTenants = len(all) - len(v.PausedTenants)
}

func (v *listView) matches(name string) bool {
	return strings.Contains(strings.ToLower(name), strings.ToLower(v.Name))
}

// rank returns a row's sort key. Targets that need attention come first.
func (r *row) rank() int {
	switch {
	case r.Troubled():
		return 0
	case r.DeadLettersOnly:
		return 2
	}
	return 1
}

func (v *listView) turnTo(page int) {
	v.Matches = len(v.Rows)
	last := max((v.Matches+pageSize-1)/pageSize, 1)
	page = min(max(page, 1), last)
	v.Rows = v.Rows[(page-1)*pageSize : min(page*pageSize, v.Matches)]
	if page > 1 {
		v.Previous = web.Link(listRoute, "name", v.Name, "page", strconv.Itoa(page-1))
	}
	if page < last {
		v.Next = web.Link(listRoute, "name", v.Name, "page", strconv.Itoa(page+1))
	}
}
