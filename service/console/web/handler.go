package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/service/http/access"
	"delay-scheduler/service/http/httpapi"
)

// clientTimeout is how long a browser may take to send a form, and to read a page.
const clientTimeout = 30 * time.Second

const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Options configure a Handler.
type Options struct {
	// Guard identifies visitors. If it is nil, nobody has a role.
	Guard *access.Guard
	// Public lets visitors read without a login.
	Public bool
	// Group and Version are the scheduler's consumer group id and its version. Every page shows them.
	Group, Version string
	// TraceURL is the address of a trace, with the placeholders of package tracelink. If it is empty, nothing links to traces.
	TraceURL string
	Log      *zap.Logger
}

// Handler serves the console's pages. It expects paths without the prefix /ui/, such as "pending".
type Handler struct {
	options Options
	routes  map[string]Route
	posts   once
}

// New returns a handler for the routes, the login and the static files.
func New(routes []Route, o Options) *Handler {
	if o.Guard == nil {
		o.Guard = access.New(access.Options{})
	}
	h := &Handler{options: o, routes: map[string]Route{}}
	for _, r := range routes {
		h.routes[r.Name] = r
	}
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin") // URLs may contain record keys.
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
	switch name := r.URL.Path; {
	case !h.options.Guard.AllowsHost(r):
		http.Error(w, fmt.Sprintf("the console does not answer to the host %.100q on loopback: use localhost or an IP address, "+
			"or add the name to console.hosts", r.Host), http.StatusForbidden)
	case strings.Contains(name, "/"):
		serveStatic(w, r)
	default:
		request := &Request{Request: r, Partial: r.Header.Get("HX-Request") == "true"}
		response, err := h.answer(w, request)
		h.respond(w, request, response, err)
	}
}

func (h *Handler) answer(w http.ResponseWriter, r *Request) (Response, error) {
	if err := h.identify(w, r); err != nil {
		return nil, err
	}
	if err := readForm(w, r.Request); err != nil {
		return nil, err
	}
	r.takeMember()
	r.takeTries()
	route, known := h.routes[r.URL.Path]
	get := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch post := r.Method == http.MethodPost; {
	case r.URL.Path == loginRoute && r.Viewer.Proxied:
		return Redirect{To: h.next(r)}, nil
	case r.URL.Path == loginRoute && get:
		return h.loginPage(r, nil), nil
	case r.URL.Path == loginRoute && post:
		return h.logIn(w, r)
	case r.URL.Path == logoutRoute && post:
		return logOut(w, r)
	case get && !h.options.Public && !r.Viewer.Trusted:
		return Redirect{To: Link(loginRoute, "next", r.here())}, nil
	case !known:
		return nil, NotFound(errors.New("the console has no such page"))
	case get && route.Get != nil:
		return route.Get(r)
	case post && route.Redisplay != nil && lacksLogin(r):
		return h.keepDraft(r), nil
	case post && route.Post != nil:
		return h.post(r, route.Post)
	}
	return nil, &Problem{Status: http.StatusMethodNotAllowed, Title: "This page cannot be opened directly", Err: errors.New("start from the navigation")}
}

func readForm(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodPost {
		if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
			return errForged
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(clientTimeout)) // Not every ResponseWriter supports deadlines.
		defer func() { _ = control.SetReadDeadline(time.Time{}) }()
		r.Body = http.MaxBytesReader(w, r.Body, httpapi.MaxBody)
	}
	// Reject a parameter that cannot be parsed. Ignoring it could make a filter select more records than the user meant.
	if err := r.ParseForm(); err != nil {
		return Invalid(fmt.Errorf("read the parameters: %w", err))
	}
	return nil
}

func (h *Handler) post(r *Request, action Action) (Response, error) {
	if err := checkChange(r); err != nil {
		return nil, err
	}
	// Detach the action from the request's context. A double click aborts the first request, but its action must still finish.
	r.Request = r.WithContext(context.WithoutCancel(r.Context()))
	return h.posts.do(r.URL.Path+"?"+r.Form.Encode(), func() (Response, error) { return action(r) })
}

func (r *Request) here() string { return LinkQuery(r.URL.Path, r.URL.Query()) }

func (h *Handler) respond(w http.ResponseWriter, r *Request, response Response, err error) {
	if errors.Is(err, errElsewhere) {
		repeatRequest(w, r)
		return
	}
	if err != nil {
		response = problemPage(r, err)
	}
	switch response := response.(type) {
	case Page:
		h.render(w, r, response)
	case Download:
		err := httpapi.Download(response).Send(w, clientTimeout)
		if err != nil {
			h.render(w, r, problemPage(r, err))
		}
	case Redirect:
		setNotice(w, r.Request, response)
		response.To = withMember(response.To, r.Member)
		if r.Partial {
			w.Header().Set("HX-Redirect", response.To)
			return
		}
		w.Header().Set("Location", response.To) // http.Redirect would make the URL absolute and lose a proxy's prefix.
		w.WriteHeader(http.StatusSeeOther)
	}
}

var problemTemplate = NewTemplate(templates, "templates/problem.html")

func problemPage(r *Request, err error) Page {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		p = &Problem{Status: http.StatusServiceUnavailable, Title: "The request failed"}
	}
	data := struct {
		Title, Text, Retry string
	}{Title: p.Title, Text: err.Error()}
	if p.Status >= http.StatusInternalServerError && r.Method == http.MethodGet {
		data.Retry = r.here()
	}
	return Page{Template: problemTemplate, Title: p.Title, Status: p.Status, Data: data}
}
