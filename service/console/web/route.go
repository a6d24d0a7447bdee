package web

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"

	"delay-scheduler/service/http/access"
	"delay-scheduler/service/http/httpapi"
)

// Route is one page of the console, with its GET and POST handlers.
type Route struct {
	// Name is the last element of the URL path. It is empty for the overview page.
	Name string
	Get  Action
	// Post handles the page's form, which must include the template "guard" (the CSRF fields). The user must be an
	// operator. Post runs only once if the form is sent twice, and its context does not end when the browser disconnects.
	Post Action
	// Redisplay, if not nil, has the fields with which Post changes nothing and only shows its form again. The input of such a
	// form survives an expired login.
	Redisplay url.Values
}

// Action answers a request. An error is shown as a page; see Problem.
type Action func(*Request) (Response, error)

// Request is an HTTP request that has passed the access checks. Its Form is parsed.
type Request struct {
	*http.Request
	Viewer Viewer
	// Partial is set when the browser fetches only a part of a page that it already shows. A page with
	// slow content first shows a loading indicator, and computes the content only when Partial is set.
	Partial bool
	// Member names the member of the group that the user selected. It is empty for the whole group. See MemberParameter.
	Member string

	tries     int    // how often the request was repeated; see Elsewhere
	untrimmed string // see View.Untrimmed
}

// Viewer holds the name and the permissions of the user who sent a request.
type Viewer struct {
	Name      string // the name that is stored with the user's changes (see httpapi.Identity.By); empty without a login
	CanChange bool
	ReadOnly  bool // the user has the role "viewer", so pages show no actions, not even disabled ones
	Proxied   bool // a trusted proxy has named the user, so there is no login or logout
	CanLogIn  bool // a token is configured, so a login is possible
	Trusted   bool // may see keys, names, headers, payloads and error messages

	session *access.Session // nil without a login by token
}

// CSRF returns the token that proves that a form came from this session.
func (v Viewer) CSRF() string {
	if v.session == nil {
		return ""
	}
	return v.session.CSRF
}

// Response is a Page, a Redirect or a Download.
type Response interface{ response() }

// Section identifies an entry of the console's navigation bar. Its value is the name of the route that the entry links to.
type Section string

// The sections of the console.
const (
	Overview    Section = "./"
	Pending     Section = "pending"
	Schedules   Section = "schedules"
	Targets     Section = "targets"
	DeadLetters Section = "dead-letters"
	Cluster     Section = "cluster"
)

// Page is a template with its data.
type Page struct {
	Template *Template
	Section  Section
	Title    string // the title of the browser's tab
	Data     any
	Status   int // the HTTP status; 0 means 200
}

// Redirect sends the browser to another page, which shows the notice once.
type Redirect struct {
	To     string // a relative URL, as Link returns it
	Notice string
	Warn   bool // show the notice as a warning: the action failed, or succeeded only in part
}

// Download is a file that the browser saves. An error before its first bytes is shown as a page.
type Download httpapi.Download

func (Page) response()     {}
func (Download) response() {}
func (Redirect) response() {}

// Problem is an error with a title and a status. Any other error is shown with status 503.
type Problem struct {
	Status int
	Title  string
	Err    error
}

func (p *Problem) Error() string { return p.Err.Error() }
func (p *Problem) Unwrap() error { return p.Err }

// Invalid marks an error as a bad request (HTTP 400).
func Invalid(err error) error {
	return &Problem{Status: http.StatusBadRequest, Title: "This request is not valid", Err: err}
}

// NotFound marks an error as HTTP 404.
func NotFound(err error) error {
	return &Problem{Status: http.StatusNotFound, Title: "Not found", Err: err}
}

// ErrWithheld refuses a request for record data from a viewer who is not trusted.
var ErrWithheld error = &Problem{Status: http.StatusForbidden, Title: "Record data is hidden", Err: errors.New(
	"without a token, other machines cannot see or search keys, names, payloads and error messages: set http.token_file and log in")}

// Link returns the relative URL of a route. Parameters are pairs of name and value; those with an
// empty value are left out.
func Link(route string, parameters ...string) string {
	query := url.Values{}
	for i := 0; i+1 < len(parameters); i += 2 {
		if parameters[i+1] != "" {
			query.Add(parameters[i], parameters[i+1])
		}
	}
	return LinkQuery(route, query)
}

// LinkQuery returns the relative URL of a route with the given query.
func LinkQuery(route string, query url.Values) string {
	route = cmp.Or(route, string(Overview))
	if len(query) == 0 {
		return route
	}
	return route + "?" + query.Encode()
}
