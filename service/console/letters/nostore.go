package letters

import (
	"net"
	"net/http"

	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
)

// maxStores is how many processes with a store the page lists.
const maxStores = 10

var disabledTemplate = newTemplate("disabled")

// storeHost is a process that runs the DLQ service, and so can show the dead-letter pages.
type storeHost struct {
	*status.Member
	Port  string
	Local bool // the process listens only on loopback
}

// RoutesWithoutStore returns the dead-letter pages for a process that does not run the DLQ service. Each page only lists the
// processes that run the service.
func RoutesWithoutStore(group scope.Source) []web.Route {
	show := func(r *web.Request) (web.Response, error) {
		var hosts []storeHost
		stores := scope.Of(r, group).Stores()
		for _, m := range stores[:min(len(stores), maxStores)] {
			host, port, _ := net.SplitHostPort(m.Report.Listen) // Without a port, the page names only the process.
			hosts = append(hosts, storeHost{Member: m, Port: port, Local: net.ParseIP(host).IsLoopback()})
		}
		page := web.Page{Template: disabledTemplate, Section: web.DeadLetters, Title: "Dead letters", Data: hosts}
		if r.Method == http.MethodPost {
			page.Status = http.StatusConflict
			page.Title = "Nothing was changed"
		}
		return page, nil
	}
	routes := Routes(nil)
	for i, route := range routes {
		routes[i] = web.Route{Name: route.Name, Get: show, Post: show}
	}
	return routes
}
