// Package targetpages is the console's section that shows each target's backlog and state, and pauses and resumes
// targets. It keeps no state. The list of targets comes from the scheduler's memory, so polling it is cheap.
package targetpages

import (
	"context"
	"embed"

	"delay-scheduler/forward"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/pending/pendingservice"
	"delay-scheduler/internal/targets"
)

const (
	listRoute   = string(web.Targets)
	pauseRoute  = "targets-pause"
	resumeRoute = "targets-resume"
)

//go:embed templates
var templates embed.FS

func newTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/shared.html", "templates/"+name+".html")
}

// Service reads and changes the pauses in Kafka. *pendingservice.Service implements it.
type Service interface {
	Targets(context.Context, pendingservice.Caller) (targets.List, error)
	SetPaused(ctx context.Context, c pendingservice.Caller, r targets.Request, paused bool) (targets.Change, error)
}

// Directory lists the targets as this process's scheduler knows them. *targets.Directory implements it.
type Directory interface {
	List(ctx context.Context, also []string) (targets.List, error)
	Pausable(target string) bool
	Await(ctx context.Context, target string, paused bool)
}

// Member provides the statistics that this process's scheduler has in memory.
type Member interface {
	Directory
	Forecast(context.Context) (*figures.Forecast, error)
	Lanes() []forward.LaneStatus
	Outages() []monitor.Outage
	GroupSize() int // the number of members in the consumer group; 0: unknown
	// KafkaError returns why no broker answers, or nil if one does.
	KafkaError() error
}

type pages struct {
	service Service
	member  func() Member
}

// Routes returns the pages. member returns nil while the process runs no scheduler.
func Routes(service Service, member func() Member) []web.Route {
	p := &pages{service: service, member: member}
	pause, resume := change{p, true}, change{p, false}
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
