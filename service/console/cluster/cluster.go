// Package cluster is the console page that shows the group's members, partitions, held records and
// preflight checks. It keeps no state.
package cluster

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/cached"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/web"
)

//go:embed *.html
var files embed.FS

var pageTemplate = web.NewTemplate(files, "cluster.html", "holds.html")

// State is the data of the cluster page that does not come from the members' status reports.
type State struct {
	Assignment cached.Result[inspect.Assignment] // the consumer group as Kafka last described it
	Local      *Local                            // nil if DLQOnly, or until the scheduler has started
	DLQOnly    bool
}

// Local holds the latest preflight check of the Kafka cluster, as run by the scheduler in this process.
type Local struct {
	Check monitor.Check
	// Development is set in development mode, where the cluster check runs only on request.
	Development bool
}

// Process provides the data of the cluster page.
type Process interface {
	Cluster(ctx context.Context) State
	// CheckAgain starts a check of the cluster and does not wait for it.
	CheckAgain()
}

// Routes returns the route of the cluster page. A POST to it checks the cluster again.
func Routes(p Process, group scope.Source, c *config.Config) []web.Route {
	return []web.Route{{
		Name: "cluster",
		Get:  func(r *web.Request) (web.Response, error) { return show(r, p, group, c) },
		Post: func(*web.Request) (web.Response, error) {
			p.CheckAgain()
			return web.Redirect{To: "cluster#checks"}, nil
		},
	}}
}

type page struct {
	State
	Scope       *scope.Scope
	Self        string // the name of this process
	Current     bool   // State.Assignment has loaded without an error
	Stable      bool   // the group is not rebalancing, so the partitions' owners are known
	Members     []member
	Partitions  partitionList
	Holds       holds
	Checks      checks
	Delivery    string
	Carried     []string // the source topics and patterns that have the setting "carry" set to true
	CarriesAuto bool
}

func show(r *web.Request, p Process, group scope.Source, c *config.Config) (web.Response, error) {
	f, err := parseFilter(r.Form)
	if err != nil {
		return nil, web.Invalid(err)
	}
	data := page{State: p.Cluster(r.Context()), Scope: scope.Of(r, group)}
	data.Delivery = c.Delivery
	for i := range c.Sources {
		if c.Sources[i].CarriesAll() {
			data.Carried = append(data.Carried, c.Sources[i].Topics...)
		}
		data.CarriesAuto = data.CarriesAuto || c.Sources[i].CarriesAuto()
	}
	if kafka := data.Scope.Kafka; kafka.Lost {
		data.Assignment = cached.Result[inspect.Assignment]{Err: errors.New(cmp.Or(kafka.Why, "no broker answers")), At: time.Now()}
	}
	a := &data.Assignment
	data.Current = !a.Loading() && a.Err == nil
	data.Stable = data.Current && (a.Value.State == "Stable" || len(a.Value.Members) == 0)
	data.Members = members(&data.State, data.Scope)
	if i := slices.IndexFunc(data.Members, func(m member) bool { return m.Self }); i >= 0 {
		data.Self = data.Members[i].Name
	}
	all := partitions(&a.Value, data.Scope, data.Stable)
	data.Partitions = f.apply(all, data.Scope.Selected)
	data.Holds = newHolds(all, c)
	if l := data.Local; l != nil {
		if l.Check.At.IsZero() && l.Check.Err == nil {
			p.CheckAgain()
			l.Check.Running = true
		}
		data.Checks = newChecks(l.Check.Findings, data.Scope.Kafka.Lost)
	}
	return web.Page{Template: pageTemplate, Section: web.Cluster, Title: "Cluster", Data: data}, nil
}

type member struct {
	scope.Member
	Host    string
	Service bool           // the process runs only the DLQ service
	Joined  inspect.Member // the metadata that the member sent when it joined the consumer group; zero if unknown
}

func members(s *State, in *scope.Scope) (all []member) {
	joined := map[string]inspect.Member{}
	for _, m := range s.Assignment.Value.Members {
		if s.Local == nil {
			m.Differs = nil // This process may be a DLQ service with its own settings, so do not show how members differ from them.
		}
		joined[m.ID] = m
	}
	for _, p := range in.Processes {
		m := member{Member: p, Joined: joined[p.ID], Host: strings.TrimPrefix(p.Address, "/")} // Kafka reports a host as "/10.0.0.1"
		if p.Report != nil {
			m.Host = cmp.Or(m.Host, p.Report.Host)
			m.Service = p.Report.DLQOnly
		}
		all = append(all, m)
	}
	return all
}
