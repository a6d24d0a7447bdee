// Package targetpages is the console's section that shows each target's backlog and state, and pauses and resumes
// targets. It keeps no state. Backlogs and errors come from the members' reports, so polling is cheap.
package targetpages

import (
	"context"
	"embed"

	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

const (
	listRoute   = string(web.Targets)
	pauseRoute  = "targets-pause"
	resumeRoute = "targets-resume"
)

//go:embed templates
var templates embed.FS

func newTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/shared.html", "templates/backlogs.html", "templates/paused.html", "templates/"+name+".html")
}

// Service changes the pauses in Kafka. *pendingservice.Service implements it.
type Service interface {
	SetPaused(ctx context.Context, c pendingservice.Caller, r targets.Request, paused bool) (targets.Change, error)
}

// Directory lists the targets with their pauses and rate limits. *targets.Directory implements it.
type Directory interface {
	List(ctx context.Context, also []string) (targets.List, error)
	Pausable(target string) bool
	Await(ctx context.Context, target string, paused bool)
}

type pages struct {
	service   Service
	directory func() Directory
	group     scope.Source
}

// Routes returns the pages. directory returns nil until the process has started.
func Routes(service Service, directory func() Directory, group scope.Source) []web.Route {
	p := &pages{service: service, directory: directory, group: group}
	pause := change{p, true}
	resume := change{p, false}
	return []web.Route{
		{Name: listRoute, Get: p.list},
		{Name: pauseRoute, Get: pause.ask, Post: pause.apply},
		{Name: resumeRoute, Get: resume.ask, Post: resume.apply},
	}
}

func caller(r *web.Request) pendingservice.Caller {
	return pendingservice.Caller{Remote: r.RemoteAddr, Path: "/ui/" + r.URL.Path, Trusted: r.Viewer.Trusted, Interactive: true}
}

// problem is the data of the template "problem", which shows an error with its fix.
type problem struct{ Title, Text, Fix, Retry string }

const checkKafka = "Check that the brokers are running and reachable. The command scheduler check tests the connection and the ACLs."
