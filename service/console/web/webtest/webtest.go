// Package webtest requests console pages in tests, without a network.
package webtest

import (
	"context"
	"html"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/http/access"
)

const (
	// Token is the secret that logs in to a test console.
	Token = "test-token"
	// Name is the user name with which the function Operator logs in.
	Name = "on-call"
)

// Client is a test browser that keeps cookies and follows redirects.
type Client struct {
	Handler http.Handler
	Address string      // the server's IP address, on which the requests appear to arrive
	Header  http.Header // sent with every request, Host included

	t       testing.TB
	cookies map[string]*http.Cookie
}

// New returns a client on loopback that is not logged in.
func New(t testing.TB, routes []web.Route, o web.Options) *Client {
	o.Log = zaptest.NewLogger(t)
	return &Client{
		Handler: http.StripPrefix("/ui/", web.New(routes, o)), Address: "127.0.0.1", Header: http.Header{"Host": {"localhost"}},
		t: t, cookies: map[string]*http.Cookie{},
	}
}

// Operator returns a client that is logged in.
func Operator(t testing.TB, routes []web.Route) *Client {
	t.Helper()
	c := New(t, routes, web.Options{Guard: access.New(access.Options{}).WithToken(Token)})
	login := c.Do(http.MethodPost, "login", url.Values{"token": {Token}, "name": {Name}})
	require.Equal(t, http.StatusSeeOther, login.Status)
	return c
}

// Viewer returns a client that is logged in with the read-only token.
func Viewer(t testing.TB, routes []web.Route) *Client {
	t.Helper()
	c := New(t, routes, web.Options{Guard: access.New(access.Options{ReadToken: func() string { return Token }})})
	require.Equal(t, http.StatusSeeOther, c.Do(http.MethodPost, "login", url.Values{"token": {Token}}).Status)
	return c
}

// Reader returns a client that may see everything and change nothing.
func Reader(t testing.TB, routes []web.Route) *Client {
	return New(t, routes, web.Options{Public: true})
}

// Stranger returns a client that may not see record data, because it does not connect on loopback and its console has no login.
func Stranger(t testing.TB, routes []web.Route) *Client {
	c := Reader(t, routes)
	c.Address = "192.0.2.1"
	return c
}

// Response is the answer to a request.
type Response struct {
	URL    string // relative; after redirects
	Status int
	Header http.Header
	HTML   string
}

var (
	tag    = regexp.MustCompile(`<[^>]*>`)
	form   = regexp.MustCompile(`(?s)<form\b([^>]*)>(.*?)</form>`)
	hidden = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)"`)
)

// Text is the page without markup, with single spaces.
func (r Response) Text() string {
	return strings.Join(strings.Fields(html.UnescapeString(tag.ReplaceAllString(r.HTML, " "))), " ")
}

// Form returns the hidden fields of the first form that has the given action attribute, or nil.
func (r Response) Form(action string) url.Values {
	for _, f := range form.FindAllStringSubmatch(r.HTML, -1) {
		if strings.Contains(html.UnescapeString(f[1]), `action="`+action+`"`) {
			fields := url.Values{}
			for _, input := range hidden.FindAllStringSubmatch(f[2], -1) {
				fields.Add(html.UnescapeString(input[1]), html.UnescapeString(input[2]))
			}
			return fields
		}
	}
	return nil
}

// Get opens a relative URL.
func (c *Client) Get(link string) Response { return c.follow(http.MethodGet, link, nil) }

// Partial is like Get, but sends the header with which the browser fetches a part of a page.
func (c *Client) Partial(link string) Response {
	c.Header.Set("HX-Request", "true")
	defer c.Header.Del("HX-Request")
	return c.Get(link)
}

// Submit posts a page's form, with its hidden fields and the given ones.
func (c *Client) Submit(page Response, action string, fields url.Values) Response {
	c.t.Helper()
	all := page.Form(action)
	require.NotNil(c.t, all, "no form with the action %q in: %s", action, page.Text())
	maps.Copy(all, fields)
	return c.follow(http.MethodPost, action, all)
}

func (c *Client) follow(method, link string, fields url.Values) Response {
	r := c.Do(method, link, fields)
	switch r.Status {
	case http.StatusSeeOther:
		return c.follow(http.MethodGet, r.Header.Get("Location"), nil)
	case http.StatusTemporaryRedirect:
		return c.follow(method, r.Header.Get("Location"), fields)
	}
	return r
}

// Balance simulates a round-robin load balancer: the client's requests go in turn to its own console and to the consoles of the
// other clients.
func (c *Client) Balance(others ...*Client) {
	handlers := []http.Handler{c.Handler}
	turn := 0
	for _, other := range others {
		handlers = append(handlers, other.Handler)
	}
	c.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		turn++
		handlers[turn%len(handlers)].ServeHTTP(w, r)
	})
}

// Do sends one request.
func (c *Client) Do(method, link string, fields url.Values) Response {
	ctx := context.WithValue(c.t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(c.Address)})
	r := httptest.NewRequestWithContext(ctx, method, "/ui/"+strings.TrimPrefix(link, "./"), strings.NewReader(fields.Encode()))
	r.Header = c.Header.Clone()
	r.Host = c.Header.Get("Host")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, cookie := range c.cookies {
		r.AddCookie(cookie)
	}
	w := httptest.NewRecorder()
	c.Handler.ServeHTTP(w, r)
	for _, line := range w.Header().Values("Set-Cookie") {
		cookie, err := http.ParseSetCookie(line)
		require.NoError(c.t, err)
		c.cookies[cookie.Name] = cookie
		if cookie.MaxAge < 0 {
			delete(c.cookies, cookie.Name)
		}
	}
	return Response{URL: link, Status: w.Code, Header: w.Header(), HTML: w.Body.String()}
}
