// Package records is the console's section for pending records: search, detail view, the history of a key, and cancel, reschedule and release.
//
// The form that confirms a change describes that change completely, so any process of the group can
// apply it. The only state is the list of changes that this process runs in the background, and the progress of a search.
package records

import (
	"context"
	"embed"
	"errors"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/recordview/schemaregistry"
	"delay-scheduler/service/targets"
)

const (
	listRoute     = string(web.Pending)
	detailRoute   = "pending-record"
	changeRoute   = "pending-change"
	progressRoute = "pending-progress"
)

//go:embed templates
var templates embed.FS

func newTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/shared.html", "templates/schedules.html", "templates/"+name+".html")
}

// Service reads and changes the pending records of the whole consumer group. *pendingservice.Service implements it.
type Service interface {
	List(context.Context, pendingservice.Caller, pending.Query) (*pending.Listing, error)
	MatchingSchedules(context.Context, pendingservice.Caller, pending.Filter) (*pending.Schedules, error)
	Show(context.Context, pendingservice.Caller, delay.Position) (*pending.Detail, error)
	History(context.Context, pendingservice.Caller, history.Query, pending.OnRead) (*history.Timeline, error)
	TargetsWith(context.Context, pendingservice.Caller, *status.View) (targets.List, error)
	Export(context.Context, pendingservice.Caller, pending.ExportQuery, func(line any) error) error
	Plan(context.Context, pendingservice.Caller, pending.Change) (*pending.Plan, error)
	Start(pendingservice.Caller, pending.Change) *pendingservice.Run
}

type pages struct {
	service Service
	group   scope.Source
	runs    runs
	running atomic.Pointer[searchProgress] // of the history that is being read, if any; the Service reads one at a time
}

// Routes returns the pages.
func Routes(service Service, group scope.Source) []web.Route {
	p := &pages{service: service, group: group}
	return []web.Route{
		{Name: listRoute, Get: p.list},
		{Name: detailRoute, Get: p.detail},
		{Name: exportRoute, Get: p.export},
		{Name: historyRoute, Get: p.history},
		{Name: changeRoute, Get: p.preview, Post: p.apply},
		{Name: progressRoute, Get: p.progress, Post: p.stop},
	}
}

func caller(r *web.Request) pendingservice.Caller {
	return pendingservice.Caller{Remote: r.RemoteAddr, Path: "/ui/" + r.URL.Path, Trusted: r.Viewer.Trusted, Interactive: true}
}

// problem is the data of the template "problem", which shows an error with its fix.
type problem struct{ Title, Text, Fix, Retry string }

// explain describes an error of the service. retry is the URL that repeats the request.
func explain(err error, retry string) *problem {
	p := &problem{Title: "The request failed", Text: err.Error(), Retry: retry}
	_, severalKeys := errors.AsType[*history.SeveralKeysError](err)
	switch _, invalid := errors.AsType[*pending.InvalidError](err); {
	case severalKeys:
		p.Title = "More than one key matches"
		p.Retry = ""
	case invalid:
		p.Title = "This request is not valid"
		p.Retry = ""
	case errors.Is(err, pending.ErrNoRecord):
		p.Title = "No such record"
		p.Retry = ""
	case errors.Is(err, pending.ErrUnknownState):
		p.Title = "The progress of these records cannot be read"
	case errors.Is(err, pendingservice.ErrBusy):
		p.Title = "Other requests are still running"
		p.Fix = "Try again later, or use the scheduler pending and history commands, which do not wait for them."
	case errors.Is(err, acl.ErrDenied):
		p.Title = web.DeniedTitle
		p.Fix = web.DeniedFix
	case errors.Is(err, schemaregistry.ErrUnavailable):
		p.Title = "The Schema Registry is unavailable"
	case errors.Is(err, pendingservice.ErrKafka):
		p.Title = "The request to Kafka failed"
		p.Fix = "Check that the brokers are running and reachable. The command scheduler check tests the connection and the ACLs."
	}
	return p
}
