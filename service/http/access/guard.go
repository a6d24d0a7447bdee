// Package access authenticates the requests to the APIs and the console, and decides the sender's role.
//
// If a trusted proxy has put a user name in the request, the configuration decides that user's role, and tokens are ignored.
// Otherwise the role comes from a token, sent as a bearer token or exchanged for a session cookie. Processes share no state, so
// any process can answer any request. A Guard starts no goroutines.
package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/http/httpapi"
)

// Options configure a Guard. All may be empty.
type Options struct {
	// Token and ReadToken return the current tokens of operators and of viewers.
	Token, ReadToken func() string
	Proxy            config.Access
	// Hosts lists the allowed Host headers of requests over loopback, besides localhost and IP addresses.
	Hosts []string
	Log   *zap.Logger
}

// Guard authenticates HTTP requests and limits failed logins.
type Guard struct {
	options  Options
	proxies  []netip.Prefix
	attempts *attempts
	sessions *knownSessions
	refusals *prometheus.CounterVec
	equal    *atomic.Bool // the operator and viewer tokens are equal, and the error has been logged
}

// These are the values of the label "reason" of the metric for failed authentications.
const (
	reasonToken   = "wrong_token"
	reasonLimited = "limited"
	reasonUser    = "proxy_user"
)

// New returns a Guard. The configuration in o must be valid.
func New(o Options) *Guard {
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	g := &Guard{
		options: o, proxies: o.Proxy.Networks(), attempts: &attempts{log: o.Log}, sessions: &knownSessions{}, equal: &atomic.Bool{},
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "delay_scheduler_http_auth_failures_total", Help: "HTTP requests whose sender was not accepted, by reason.",
		}, []string{"reason"}),
	}
	for _, reason := range []string{reasonToken, reasonLimited, reasonUser} {
		g.refusals.WithLabelValues(reason)
	}
	return g
}

// WithToken returns a copy of g with a different operator token. The copy shares g's counts of failed logins and its metrics.
func (g *Guard) WithToken(token string) *Guard {
	other := *g
	other.options.Token = func() string { return token }
	return &other
}

// Metrics returns the Guard's counters.
func (g *Guard) Metrics() prometheus.Collector { return g.refusals }

// HasTokens reports whether any token is configured.
func (g *Guard) HasTokens() bool { return g.options.Token != nil || g.options.ReadToken != nil }

// Enabled reports whether authentication is configured: a token, or roles for the users of a trusted proxy.
func (g *Guard) Enabled() bool { return g.HasTokens() || g.options.Proxy.HasRoles() }

// Identify returns the sender of an API request. The role is NoRole if the request has no credentials or a wrong token. An error
// means that the request must be refused; it matches one of package httpapi's errors.
func (g *Guard) Identify(r *http.Request) (httpapi.Identity, error) {
	if g.namesUser(r) {
		return g.proxyUser(r)
	}
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || !g.HasTokens() {
		return httpapi.Identity{}, nil
	}
	t, err := g.tryToken(r, given)
	return httpapi.Identity{Role: t.role}, err
}

type token struct {
	secret string
	role   httpapi.Role
}

// tokens returns the current viewer and operator tokens. If reloading their files has made them equal, it returns only the viewer
// token, so that viewers do not become operators.
func (g *Guard) tokens() []token {
	var all []token
	for _, t := range []struct {
		now  func() string
		role httpapi.Role
	}{{g.options.ReadToken, httpapi.Viewer}, {g.options.Token, httpapi.Operator}} {
		if t.now == nil {
			continue
		}
		if secret := t.now(); secret != "" {
			all = append(all, token{secret, t.role})
		}
	}
	equal := len(all) == 2 && all[0].secret == all[1].secret
	if logged := g.equal.Swap(equal); equal && !logged {
		g.options.Log.Error("http.token and http.read_token are equal, so the token can only read: change one of them")
	}
	if equal {
		return all[:1]
	}
	return all
}

// tryToken returns the configured token that equals given, or the zero token. A wrong value counts towards the client's limit of
// failed logins.
func (g *Guard) tryToken(r *http.Request, given string) (token, error) {
	var found token
	sum := sha256.Sum256([]byte(strings.TrimSpace(given))) // A client may send a token file's spaces too.
	for _, t := range g.tokens() {
		// Compare hashes, so that the time taken reveals neither the token nor its length.
		if want := sha256.Sum256([]byte(t.secret)); subtle.ConstantTimeCompare(want[:], sum[:]) == 1 {
			found = t
		}
	}
	if err := g.attempt(r, "token", given, found.role != httpapi.NoRole); err != nil {
		return token{}, err
	}
	if found.role == httpapi.NoRole {
		g.refusals.WithLabelValues(reasonToken).Inc()
	}
	return found, nil
}
