package web

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/service/http/access"
	"delay-scheduler/service/http/httpapi"
)

const (
	loginRoute  = "login"
	logoutRoute = "logout"

	// draftField is the login form's field for a form that was posted without a login, as a link to its route.
	draftField = "draft"

	defaultName = "console"
	maxName     = 60 // characters
)

var loginTemplate = NewTemplate(templates, "templates/login.html")

// loginPage returns the login form. If refusal is not nil, the page says why the last attempt failed.
func (h *Handler) loginPage(r *Request, refusal error) Page {
	data := struct {
		Next, Name, Limit, Peer, Draft string
		Refused, Public                bool
	}{Next: h.next(r), Name: r.PostForm.Get("name"), Peer: httpapi.HostName(r.RemoteAddr), Public: h.options.Public, Draft: r.PostForm.Get(draftField)}
	status := http.StatusOK
	switch {
	case errors.Is(refusal, httpapi.ErrAttempts):
		status = http.StatusTooManyRequests
		data.Limit = refusal.Error()
	case refusal != nil:
		status = http.StatusForbidden
		data.Refused = true
	case !h.options.Public && !r.Viewer.CanLogIn:
		status = http.StatusForbidden
	}
	return Page{Template: loginTemplate, Title: "Log in", Status: status, Data: data}
}

// keepDraft answers a form that was posted without a login. The login form carries its input.
func (h *Handler) keepDraft(r *Request) Page {
	r.PostForm = url.Values{draftField: {LinkQuery(r.URL.Path, r.PostForm)}}
	page := h.loginPage(r, nil)
	page.Status = http.StatusForbidden
	return page
}

// afterLogIn shows the form that keepDraft has kept, or else opens the next page. It never carries the form out, because no CSRF
// token vouches for it.
func (h *Handler) afterLogIn(r *Request) (Response, error) {
	name, query, _ := strings.Cut(r.PostForm.Get(draftField), "?")
	draft, err := url.ParseQuery(query)
	route := h.routes[name]
	if err != nil || route.Redisplay == nil || !r.Viewer.CanChange {
		return Redirect{To: h.next(r)}, nil
	}
	maps.Copy(draft, route.Redisplay)
	r.Form = draft
	r.PostForm = draft
	return route.Post(r)
}

// next returns the page to open after the login. It is always a page of the console, never another site.
func (h *Handler) next(r *Request) string {
	name, rest, _ := strings.Cut(r.Form.Get("next"), "?")
	query, err := url.ParseQuery(rest)
	if name == string(Overview) {
		name = ""
	}
	if err != nil || h.routes[name].Get == nil {
		return Link("")
	}
	return LinkQuery(name, query)
}

func (h *Handler) logIn(w http.ResponseWriter, r *Request) (Response, error) {
	if !r.Viewer.CanLogIn {
		return h.loginPage(r, httpapi.ErrToken), nil
	}
	name := cmp.Or(Clip(maxName, strings.Join(strings.Fields(r.PostForm.Get("name")), " ")), defaultName)
	v, err := h.options.Guard.LogIn(r.Request, strings.TrimSpace(r.PostForm.Get("token")), name)
	if err != nil {
		h.options.Log.Debug("login refused", zap.String("remote", r.RemoteAddr)) // Debug level, so that clients cannot flood the log.
		access.SetRetryAfter(w.Header(), err)
		return h.loginPage(r, err), nil
	}
	h.options.Log.Info("logged in", zap.String("operator", v.By(name)), zap.Bool("read_only", v.Role == httpapi.Viewer), zap.String("remote", r.RemoteAddr))
	if old := r.Viewer.session; old != nil && old.Cookie != v.Session.Cookie {
		setCookie(w, r.Request, old.Cookie, "", -time.Second) // Each token has its own cookie.
	}
	setCookie(w, r.Request, v.Session.Cookie, v.Session.Value, access.SessionLife)
	r.Viewer = h.viewer(r.Request, v)
	return h.afterLogIn(r)
}

func logOut(w http.ResponseWriter, r *Request) (Response, error) {
	if s := r.Viewer.session; s != nil {
		if err := checkForm(r); err != nil {
			return nil, err
		}
		setCookie(w, r.Request, s.Cookie, "", -time.Second)
	}
	return Redirect{To: Link("")}, nil
}
