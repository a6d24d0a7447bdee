// Package letters is the console's section for dead letters: error groups, records, replays, decisions
// and their history. It keeps no state; replays belong to the DLQ service.
//
// Every action first shows a preview. The action then changes only dead letters that were in the store at the preview, and is
// refused if more of them match than the preview counted. Forms and links carry the id of the store that they came from, and a
// process with another store refuses them.
package letters

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
	"delay-scheduler/service/http/httpapi"
)

const (
	groupsRoute   = "dead-letters"
	groupRoute    = "dead-letters-group"
	recordsRoute  = "dead-letters-records"
	recordRoute   = "dead-letters-record"
	changeRoute   = "dead-letters-change"
	replayRoute   = "dead-letters-replay"
	editRoute     = "dead-letters-edit"
	progressRoute = "dead-letters-progress"
	stopRoute     = "dead-letters-stop"
	resumeRoute   = "dead-letters-resume"
	historyRoute  = "dead-letters-history"
)

const (
	pageSize = 50
	// quickTimeout limits store queries that use a database index. It is short, so that users soon see if the store is down.
	quickTimeout = 5 * time.Second
	// ingestWait limits how long a page waits to learn whether the store has caught up with the dead-letter topics. After that,
	// the page shows the result of the previous check.
	ingestWait = 2 * time.Second
	// slowTimeout limits queries that may read every stored dead letter. The API has the same limit.
	slowTimeout = 30 * time.Second
	// changeTimeout limits an action such as resolve or discard. It is long enough for millions of dead letters.
	changeTimeout = 5 * time.Minute
)

// Service is the part of the DLQ service that the pages use.
type Service interface {
	Backend() (*dlqservice.Backend, error)
	Backlog() (dlqservice.Backlog, error)
	deadletter.IngestChecker
	SharesStore() bool
}

// Routes returns the pages.
func Routes(s Service) []web.Route {
	quick := func(h handler) web.Action { return serve(s, quickTimeout, h) }
	slow := func(h handler) web.Action { return serve(s, slowTimeout, h) }
	long := func(h handler) web.Action { return serve(s, changeTimeout, h) }
	return []web.Route{
		{Name: groupsRoute, Get: quick(showGroups)},
		{Name: groupRoute, Get: slow(showGroup)},
		{Name: recordsRoute, Get: slow(showRecords)},
		{Name: recordRoute, Get: quick(showRecord)},
		{Name: changeRoute, Get: slow(previewChange), Post: long(applyChange)},
		{Name: replayRoute, Get: slow(previewReplay), Post: long(startReplay)},
		{Name: editRoute, Get: slow(showEdit), Post: long(postEdit), Redisplay: url.Values{"step": {"edit"}}},
		{Name: progressRoute, Get: quick(showProgress)},
		{Name: stopRoute, Post: long(stopReplay)},
		{Name: resumeRoute, Get: slow(previewResume), Post: long(resumeReplay)},
		{Name: historyRoute, Get: quick(showHistory)},
	}
}

//go:embed templates
var templates embed.FS

func newTemplate(name string) *web.Template {
	return web.NewTemplate(templates, "templates/partials.html", "templates/"+name+".html")
}

var outageTemplate = newTemplate("outage")

type request struct {
	*web.Request
	service Service
	backend *dlqservice.Backend
	ingest  deadletter.IngestStatus // whether the store had caught up with the dead-letter topics before the page's queries ran
}

type handler func(context.Context, *request) (web.Response, error)

// outageRegion is the HTML id of the element in outage.html that the browser reloads until the store or Kafka is back.
const outageRegion = "outage"

// serve adapts a handler to a web.Action. It supplies the DLQ service and a timeout, and turns errors into pages.
func serve(s Service, timeout time.Duration, h handler) web.Action {
	return func(w *web.Request) (web.Response, error) {
		r := &request{Request: w, service: s, ingest: checkIngest(w.Context(), s)}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		var response web.Response
		err := r.open(timeout)
		if err == nil {
			err = r.checkStore()
		}
		if err == nil {
			response, err = h(ctx, r)
		}
		if to, ok := response.(web.Redirect); ok {
			to.To = r.store().Bind(to.To)
			response = to
		}
		switch {
		case err != nil:
			return r.failure(err)
		case r.Partial && r.Header.Get("HX-Trigger") == outageRegion:
			return web.Redirect{To: r.here()}, nil // The outage is over.
		}
		return response, nil
	}
}

func checkIngest(ctx context.Context, s Service) deadletter.IngestStatus {
	ctx, cancel := context.WithTimeout(ctx, ingestWait)
	defer cancel()
	return s.CheckIngest(ctx)
}

func (r *request) open(timeout time.Duration) (err error) {
	if r.backend, err = r.service.Backend(); err != nil || timeout == quickTimeout {
		return err
	}
	// This page has a long timeout. Send a quick query first, so that the user soon gets an error if the store hangs.
	ctx, cancel := context.WithTimeout(r.Context(), quickTimeout)
	defer cancel()
	_, err = r.backend.Replays(ctx, 1)
	return err
}

func (r *request) here() string { return web.LinkQuery(r.URL.Path, r.URL.Query()) }

// outage is the data of outage.html, the page shown while the store or Kafka is unavailable.
type outage struct {
	Title, Fix string
	Err        error
}

func (r *request) failure(err error) (web.Response, error) {
	o := outage{Err: err}
	switch _, told := errors.AsType[*web.Problem](err); {
	case told:
		return nil, err
	case isInvalid(err):
		return nil, web.Invalid(err)
	case errors.Is(err, deadletter.ErrUnknown):
		return nil, web.NotFound(fmt.Errorf("%w. Dead letters and their error groups are deleted after dead_letters.retention", err))
	case errors.Is(err, deadletter.ErrRunning):
		return nil, &web.Problem{Status: http.StatusConflict, Title: "A replay is running", Err: err}
	case errors.Is(err, acl.ErrDenied):
		o.Title = web.DeniedTitle
		o.Fix = web.DeniedFix
	case errors.Is(err, deadletter.ErrBrokers):
		o.Title = "The brokers do not answer"
		o.Fix = "A replay needs Kafka, and so does a filter by content. Check the brokers and the network."
	case errors.Is(err, deadletter.ErrSchemas):
		o.Title = "The Schema Registry does not answer"
		o.Fix = "Edits and filters by content need the record's schema. Check schema_registry.url and the network."
	case errors.Is(err, context.DeadlineExceeded):
		o.Title = "The incident store did not answer in time"
		o.Fix = "Check the database. If this is a search, narrow it to a shorter time or one topic."
	default:
		o.Title = "The incident store is not available"
		o.Fix = "Check the database, or the disk of dead_letters.data_dir. New dead letters wait in their topics until it is back."
	}
	if r.Method == http.MethodPost {
		return nil, &web.Problem{Status: http.StatusServiceUnavailable, Title: o.Title, Err: fmt.Errorf(
			"%w\nThe action may not have been applied. Check Activity, under Dead letters, before you repeat it", err)}
	}
	return web.Page{Template: outageTemplate, Section: web.DeadLetters, Title: o.Title, Status: http.StatusServiceUnavailable, Data: o}, nil
}

func isInvalid(err error) bool {
	return errors.Is(err, deadletter.ErrRequest) || errors.Is(err, httpapi.ErrRequest) || errors.Is(err, deadletter.ErrAmbiguous)
}

// frame is the template data of every dead-letter page: the page's own data in Body, and the status of the store.
type frame struct {
	Body     any
	Ingest   deadletter.IngestStatus
	Store    storeID
	OwnStore bool
}

func (r *request) page(t *web.Template, title string, body any) web.Page {
	return web.Page{Template: t, Section: web.DeadLetters, Title: title, Data: frame{
		Body: body, Ingest: r.ingest, Store: r.store(), OwnStore: !r.service.SharesStore(),
	}}
}

// topics returns the dead-letter topics, as suggestions for the search form's topic field.
func (r *request) topics() []deadletter.Backlog {
	b, _ := r.service.Backlog() // On an error, the field just has no suggestions.
	return b.Topics
}
