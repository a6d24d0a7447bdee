// Package holdpages has the console's pages for held records: records that may have been delivered already, and wait for an
// operator to send or drop them.
//
// The package has no state. It reads the group's commits and stores decisions as "scheduler offsets accept" does, so any process
// can serve any request.
package holdpages

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pendingapi/pendingservice"
)

const (
	listRoute   = "holds"
	decideRoute = "holds-decide"
	// maxRows limits the rows in the tables of partitions and of decisions. After a failover, every partition would have a row.
	maxRows = 50
)

//go:embed templates
var templates embed.FS

var (
	listTemplate   = web.NewTemplate(templates, "templates/shared.html", "templates/list.html")
	decideTemplate = web.NewTemplate(templates, "templates/shared.html", "templates/decide.html")
)

// Service lists the consumer group's held (possibly delivered) records, and stores an operator's decision to send or drop them.
// *pendingservice.Service implements it.
type Service interface {
	Holds(ctx context.Context, c pendingservice.Caller, topics []string) (*admin.Holds, error)
	CountHeld(context.Context, pendingservice.Caller, []admin.HeldPartition, admin.Choice) (pendingservice.HeldCounts, error)
	Decide(ctx context.Context, c pendingservice.Caller, topics []string, version string, choice admin.Choice) (pendingservice.Decided, error)
}

type pages struct{ service Service }

// Routes returns the pages.
func Routes(service Service) []web.Route {
	p := pages{service}
	return []web.Route{{Name: listRoute, Get: p.list}, {Name: decideRoute, Get: p.preview, Post: p.decide}}
}

func caller(r *web.Request) pendingservice.Caller {
	return pendingservice.Caller{Remote: r.RemoteAddr, Path: "/ui/" + r.URL.Path, Trusted: r.Viewer.Trusted, Interactive: true}
}

// view is the data that the list page and the decision page share: the partitions with held records, of one topic or of all.
type view struct {
	Topic   string
	Holds   *admin.Holds // nil until view.read has loaded the holds from Kafka
	Rows    []row
	Counted bool // the table shows how many records of each partition would be sent and dropped
	Err     error
	Retry   string
}

func newView(r *web.Request) (view, error) {
	v := view{Topic: r.Form.Get("topic"), Retry: web.LinkQuery(r.URL.Path, r.Form)}
	if v.Topic != "" && !delay.ValidTopic(v.Topic) {
		return v, web.Invalid(fmt.Errorf("%.60q is not a topic name: name one source topic, or none for all", v.Topic))
	}
	return v, nil
}

func (v *view) topics() []string { return strings.Fields(v.Topic) }

// Back returns the link to the list of held records.
func (v *view) Back() string { return web.Link(listRoute, "topic", v.Topic) }

// More returns how many partitions with held records are left out of the table.
func (v *view) More() int { return len(v.Holds.Held) - len(v.Rows) }

// read loads the partitions with held records from Kafka, and reports whether there are any. It does so only for a partial
// request, which the browser sends after it has shown the rest of the page.
func (v *view) read(r *web.Request, s Service) bool {
	if !r.Partial {
		return false
	}
	holds, err := s.Holds(r.Context(), caller(r), v.topics())
	v.Err = err
	if err != nil {
		return false
	}
	v.Holds = holds
	for _, h := range holds.Held[:min(len(holds.Held), maxRows)] {
		v.Rows = append(v.Rows, row{HeldPartition: h, Last: h.Below - 1})
	}
	return len(v.Rows) > 0
}

type row struct {
	admin.HeldPartition

	Last       int64
	Counted    bool
	Send, Drop int64
}

type listView struct {
	view

	Decisions     []admin.Decision
	MoreDecisions int
}

func (p pages) list(r *web.Request) (_ web.Response, err error) {
	v := &listView{}
	if v.view, err = newView(r); err != nil {
		return nil, err
	}
	v.read(r, p.service)
	if v.Holds != nil {
		all := v.Holds.Decisions
		v.Decisions = all[:min(len(all), maxRows)]
		v.MoreDecisions = max(0, len(all)-maxRows)
	}
	return web.Page{Template: listTemplate, Section: web.Cluster, Title: "Held records", Data: v}, nil
}

// readChoice parses the operator's choice of which held records to send or drop. The form fields "overdue" and "since" work like
// the flags of "scheduler offsets accept".
func readChoice(form url.Values, now time.Time) (admin.Choice, error) {
	switch form.Get("overdue") {
	case "send":
		return admin.Choice{Now: now}, nil
	case "drop":
		return admin.Choice{Since: offset.Everything, Now: now}, nil
	case "since":
		t, err := notation.AgeOrLastTime(strings.TrimSpace(form.Get("since")), now.UTC())
		if err != nil {
			return admin.Choice{}, fmt.Errorf("the time %w", err)
		}
		if t.Year() < 1970 || t.Year() > 9999 {
			return admin.Choice{}, errors.New("the time must be in the years 1970 to 9999")
		}
		return admin.Choice{Since: t.Add(time.Millisecond - 1).UnixMilli(), Now: now}, nil
	}
	return admin.Choice{}, errors.New("choose whether to send or drop the records")
}
