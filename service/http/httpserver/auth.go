package httpserver

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/http/access"
	"delay-scheduler/service/http/httpapi"
)

var codes = httpapi.NewCodes()

// NewGuard returns the guard for the tokens, proxies and roles of a configuration.
func NewGuard(c *config.Config, log *zap.Logger) (*access.Guard, error) {
	token, err := setup.Secret("http.token", c.HTTP.Token, c.HTTP.TokenFile, log)
	read, readErr := setup.Secret("http.read_token", c.HTTP.ReadToken, c.HTTP.ReadTokenFile, log)
	err = errors.Join(err, readErr)
	if err != nil {
		return nil, err
	}
	return access.New(access.Options{Token: token, ReadToken: read, Proxy: c.Access, Hosts: c.Console.Hosts, Log: log.Named("http")}), nil
}

// Admits returns the value of httpapi.Options.Admits for an API that is served behind Protect. It is nil if authentication is
// off.
func Admits(g *access.Guard) func(*http.Request) bool {
	if !g.Enabled() {
		return nil
	}
	return func(r *http.Request) bool { return httpapi.IdentityOf(r).Role != httpapi.NoRole }
}

// Protect requires authentication on all but the public paths, so a new route is protected by default. It stores the sender for
// httpapi.IdentityOf. Paths that start with one of apiPaths get their errors as JSON. Protect does not stop viewers from making
// changes on those paths, so they must be served by an httpapi.Handler, which does.
func Protect(g *access.Guard, next http.Handler, apiPaths []string, public ...string) http.Handler {
	if !g.Enabled() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who, err := g.Identify(r)
		api := slices.ContainsFunc(apiPaths, func(p string) bool { return strings.HasPrefix(r.URL.Path, p) })
		switch {
		case slices.Contains(public, r.URL.Path):
			err = nil
		case err != nil:
			access.SetRetryAfter(w.Header(), err)
		case who.Role == httpapi.NoRole:
			w.Header().Set("WWW-Authenticate", "Bearer")
			err = anonymous(g, r)
		case who.Role == httpapi.Viewer && !api && !viewerMay(r):
			err = httpapi.ErrViewer
		}
		if err == nil {
			next.ServeHTTP(w, httpapi.WithIdentity(r, who))
			return
		}
		problem, status := codes.Problem(err)
		if api {
			safejson.Respond(w, status, problem)
			return
		}
		http.Error(w, problem.Message, status)
	})
}

// viewerMay reports whether a viewer may make the request: a GET or HEAD outside /debug/. Profiling is excluded because it slows
// the process.
func viewerMay(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && !strings.HasPrefix(r.URL.Path, "/debug/")
}

// anonymous returns the error for a request without credentials.
func anonymous(g *access.Guard, r *http.Request) error {
	if g.HasTokens() {
		return httpapi.ErrToken
	}
	return httpapi.Mark(fmt.Errorf("the request has no user from a trusted proxy: send it through the proxy, "+
		"or check access.user_header and that access.proxies has %s", httpapi.HostName(r.RemoteAddr)), httpapi.ErrToken)
}
