// Package cluster is the console page that shows the group's members, partitions, held records and
// preflight checks. It keeps no state.
package cluster

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/cached"
	"delay-scheduler/internal/cluster/inspect"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/scheduler"
)

//go:embed *.html
var files embed.FS

var pageTemplate = web.NewTemplate(files, "cluster.html", "holds.html")

// State is the data of the cluster page: the consumer group as Kafka last described it, and this process's own status.
type State struct {
	Now     time.Time
	Kafka   monitor.Contact
	Group   cached.Result[inspect.Assignment]
	Local   *Local // nil if DLQOnly, or until the scheduler has started
	DLQOnly bool
}

// Local is the status of the scheduler in this process.
type Local struct {
	MemberID     string
	Partitions   []scheduler.PartitionStatus
	Troubles     []scheduler.Trouble
	Used, Budget int64 // memory use and its limit, in bytes
	// Margin returns the time until Kafka may delete a partition's oldest pending record. See monitor.Set.RetentionMargin.
	Margin func(topic string, partition int32, now time.Time) (time.Duration, bool)
	Check  monitor.Check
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
func Routes(p Process, c *config.Config) []web.Route {
	return []web.Route{{
		Name: "cluster",
		Get:  func(r *web.Request) (web.Response, error) { return show(r, p, c) },
		Post: func(*web.Request) (web.Response, error) {
			p.CheckAgain()
			return web.Redirect{To: "cluster#checks"}, nil
		},
	}}
}

type page struct {
	State
	Current    bool // Group has loaded without an error
	Stable     bool // the group is not rebalancing, so the partitions' owners are known
	Members    []member
	Partitions partitionList
	Holds      holds
	Checks     checks
	Delivery   string
	Carried    []string // the source topics and patterns that have carry turned on
}

func show(r *web.Request, p Process, c *config.Config) (web.Response, error) {
	f, err := parseFilter(r.Form)
	if err != nil {
		return nil, web.Invalid(err)
	}
	data := page{State: p.Cluster(r.Context())}
	data.Delivery = c.Delivery
	for i := range c.Sources {
		if c.Sources[i].Carry {
			data.Carried = append(data.Carried, c.Sources[i].Topics...)
		}
	}
	if data.Kafka.Lost {
		data.Group = cached.Result[inspect.Assignment]{Err: errors.New(cmp.Or(data.Kafka.Why, "no broker answers")), At: data.Now}
	}
	data.Current = !data.Group.Loading() && data.Group.Err == nil
	data.Stable = data.Current && (data.Group.Value.State == "Stable" || len(data.Group.Value.Members) == 0)
	data.Members = members(&data.State)
	all := partitions(&data.State, data.Members, data.Stable)
	data.Partitions, data.Holds = f.apply(all), newHolds(all, c)
	if l := data.Local; l != nil {
		if l.Check.At.IsZero() && l.Check.Err == nil {
			p.CheckAgain()
			l.Check.Running = true
		}
		data.Checks = newChecks(l.Check.Findings, data.Kafka.Lost)
	}
	return web.Page{Template: pageTemplate, Section: web.Cluster, Title: "Cluster", Data: data}, nil
}

type member struct {
	inspect.Member
	Name string // short, for lists
	This bool
}

func members(s *State) (all []member) {
	for _, m := range s.Group.Value.Members {
		m.Host = strings.TrimPrefix(m.Host, "/") // Kafka reports a host as "/10.0.0.1"
		if s.Local == nil {
			m.Differs = nil // a DLQ service need not have the schedulers' settings
		}
		all = append(all, member{Member: m, Name: shortName(m), This: s.Local != nil && m.ID == s.Local.MemberID})
	}
	return all
}

// shortName returns a member's name for lists: its instance id, or its member id with the UUID cut to eight digits.
func shortName(m inspect.Member) string {
	const uuidTail = len("-0000-0000-0000-000000000000")
	switch {
	case m.InstanceID != "":
		return m.InstanceID
	case len(m.ID) > uuidTail && m.ID[len(m.ID)-uuidTail] == '-':
		return m.ID[:len(m.ID)-uuidTail]
	}
	return m.ID
}
