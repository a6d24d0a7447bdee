package web

import (
	"crypto/hmac"
	"errors"
	"net/http"

	"delay-scheduler/service/http/access"
	"delay-scheduler/service/http/httpapi"
)

var (
	errForged = &Problem{Status: http.StatusForbidden, Title: "Nothing was changed", Err: errors.New(
		"the form is from another site or an earlier login: go back, reload the page and try again")}
	errLoggedOut = &Problem{Status: http.StatusForbidden, Title: "Nothing was changed", Err: errors.New(
		"you are not logged in, or the login has expired: log in and try again")}
	errReadOnly = &Problem{Status: http.StatusForbidden, Title: "Nothing was changed", Err: errors.New(
		"the console is read-only because the process has no token: set http.token_file and log in")}
	errViewer = &Problem{Status: http.StatusForbidden, Title: "Nothing was changed", Err: httpapi.ErrViewer}
)

// identify sets r.Viewer, or refuses the request.
func (h *Handler) identify(w http.ResponseWriter, r *Request) error {
	who, err := h.options.Guard.Visitor(r.Request)
	if errors.Is(err, httpapi.ErrAttempts) {
		r.Viewer.CanLogIn = true
		access.SetRetryAfter(w.Header(), err)
		return &Problem{Status: http.StatusTooManyRequests, Title: "Too many attempts", Err: err}
	}
	if err != nil {
		r.Viewer.Proxied = true
		return &Problem{Status: http.StatusForbidden, Title: "Access denied", Err: err}
	}
	r.Viewer = h.viewer(r.Request, who)
	return nil
}

func (h *Handler) viewer(r *http.Request, who access.Visitor) Viewer {
	v := Viewer{
		Name: who.By(""), ReadOnly: who.Role == httpapi.Viewer, Proxied: who.User != "", CanLogIn: h.options.Guard.HasTokens(),
		Trusted: who.Role != httpapi.NoRole || h.options.Public && httpapi.Local(r), session: who.Session,
	}
	if v.session != nil {
		v.Name = who.By(v.session.Name)
	}
	v.CanChange = who.Role == httpapi.Operator && (v.Proxied || v.session != nil) // A change is stored with a user name, and a bearer token has none.
	return v
}

// checkChange refuses a POST unless the sender is an operator and the form came from the console.
func checkChange(r *Request) error {
	switch v := &r.Viewer; {
	case v.CanChange:
		return checkForm(r)
	case v.ReadOnly:
		return errViewer
	case v.CanLogIn:
		return errLoggedOut
	}
	return errReadOnly
}

// lacksLogin reports whether a form is refused only because it is not from a current login.
func lacksLogin(r *Request) bool {
	err := checkChange(r)
	return errors.Is(err, errLoggedOut) || errors.Is(err, errForged)
}

// checkForm refuses a form without the CSRF token of the sender's session. A user who logged in through a proxy has no session;
// for such a user, access.Guard has already checked the request's origin.
func checkForm(r *Request) error {
	if !r.Viewer.Proxied && !hmac.Equal([]byte(r.PostForm.Get("csrf")), []byte(r.Viewer.CSRF())) {
		return errForged
	}
	return nil
}
