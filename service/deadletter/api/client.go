package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// ClientOptions configure how a client reaches its server.
type ClientOptions struct {
	Token string      // the bearer token; required if the server is configured with one
	TLS   *tls.Config // nil: trust the system's certificate authorities
	// Timeout limits each request; 0: a minute. It does not limit how long a replay runs.
	Timeout time.Duration
	// Poll is how often Replay and Resume ask the server for the replay's progress; 0: every 300 ms.
	Poll time.Duration
}

type client struct {
	base    string
	options ClientOptions
	http    *http.Client
	store   atomic.Pointer[string] // the StoreHeader of the last successful response
}

var _ deadletter.Operations = (*client)(nil)

// NewClient returns a deadletter.Operations that calls the server at base, such as http://scheduler:8080. It does not connect
// before the first call. Behind a load balancer, servers may have different incident stores. A write is then refused unless it
// reaches the same store as the previous request.
func NewClient(base string, o ClientOptions) (deadletter.Operations, error) {
	u, err := url.Parse(base)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("the server is %q, must be an address such as http://scheduler:8080", base)
	}
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	o.Poll = cmp.Or(o.Poll, 300*time.Millisecond)
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if o.TLS != nil {
		transport.TLSClientConfig = o.TLS
	}
	base = strings.TrimSuffix(strings.TrimSuffix(u.Scheme+"://"+u.Host+u.EscapedPath(), "/"), Base)
	return &client{base: base + Base, options: o, http: &http.Client{
		Transport: transport,
		// Do not follow redirects: the token must go only to the configured server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Close implements deadletter.Operations.
func (c *client) Close() error {
	c.http.CloseIdleConnections()
	return nil
}

// Groups implements deadletter.Querier.
func (c *client) Groups(ctx context.Context, f deadletter.Filter, states []deadletter.GroupState) ([]deadletter.Group, error) {
	f.States = nil // On /groups, the states parameter filters error groups, not incidents.
	q := url.Values{}
	for _, s := range states {
		q.Add("states", string(s))
	}
	return search[[]deadletter.Group](ctx, c, "/groups", &f, q)
}

// List implements deadletter.Querier.
func (c *client) List(ctx context.Context, f deadletter.Filter, o deadletter.Order) (deadletter.Listing, error) {
	q := url.Values{}
	if o.After != "" {
		q.Set("after", o.After)
	}
	// Cap the page size at MostListed. A caller that wants more continues from the returned cursor.
	if most := min(o.Most, MostListed); most > 0 {
		q.Set("most", strconv.Itoa(most))
	}
	return search[deadletter.Listing](ctx, c, "/incidents", &f, q)
}

// Get implements deadletter.Querier.
func (c *client) Get(ctx context.Context, p delay.Position) (deadletter.Incident, error) {
	return get[deadletter.Incident](ctx, c, incident(p), nil)
}

// Show implements deadletter.Operations.
func (c *client) Show(ctx context.Context, p delay.Position) (deadletter.DetailView, error) {
	return get[deadletter.DetailView](ctx, c, incident(p)+"/record", nil)
}

func incident(p delay.Position) string {
	return fmt.Sprintf("/incidents/%s/%d/%d", url.PathEscape(p.Topic), p.Partition, p.Offset)
}

// Count implements deadletter.Querier.
func (c *client) Count(ctx context.Context, f deadletter.Filter) (int64, error) {
	n, err := search[Count](ctx, c, "/count", &f, nil)
	return n.Count, err
}

// Stats implements deadletter.Querier.
func (c *client) Stats(ctx context.Context, f deadletter.Filter) (deadletter.Stats, error) {
	return search[deadletter.Stats](ctx, c, "/stats", &f, nil)
}

// Change implements deadletter.Querier.
func (c *client) Change(ctx context.Context, change deadletter.Change) (deadletter.Changed, error) {
	if err := sendable(&change.Filter); err != nil {
		return deadletter.Changed{}, err
	}
	return post[deadletter.Changed](ctx, c, "/changes", change)
}

// Silence implements deadletter.Querier.
func (c *client) Silence(ctx context.Context, groups []deadletter.GroupID, until time.Time, by, note string) error {
	_, err := post[struct{}](ctx, c, "/silences", Silence{Groups: groups, Until: until, By: by, Note: note})
	return err
}

var errMatches = fmt.Errorf("%w: Filter.Matches cannot be sent to a server", deadletter.ErrRequest)

// sendable checks that a filter is valid and can be sent in a JSON body.
func sendable(f *deadletter.Filter) error {
	if f.Snapshot != "" {
		return fmt.Errorf("%w: a snapshot cannot be sent to a server", deadletter.ErrRequest)
	}
	if f.Matches != nil {
		return errMatches
	}
	if err := dlqops.CheckFilter(f); err != nil {
		return badRequest(err)
	}
	return nil
}

// search sends a GET request with a filter and further parameters. It validates the filter first, because the
// server would read an invalid topic name such as "a,b" as two valid topics.
func search[T any](ctx context.Context, c *client, path string, f *deadletter.Filter, more url.Values) (answer T, err error) {
	if err := f.Validate(); err != nil {
		return answer, &Problem{Code: "request", Message: err.Error()}
	}
	if f.Matches != nil {
		return answer, errMatches
	}
	q := queryOf(f)
	maps.Copy(q, more)
	return get[T](ctx, c, path, q)
}

func get[T any](ctx context.Context, c *client, path string, q url.Values) (T, error) {
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return limited[T](ctx, c, http.MethodGet, path, nil)
}

func post[T any](ctx context.Context, c *client, path string, body any) (T, error) {
	return limited[T](ctx, c, http.MethodPost, path, body)
}

// limited sends a request with the client's timeout, and decodes the response.
func limited[T any](ctx context.Context, c *client, method, path string, body any) (answer T, err error) {
	short, done := context.WithTimeout(ctx, c.options.Timeout)
	defer done()
	err = c.ask(short, method, path, body, &answer)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err() // report the caller's cancellation instead of the request's error
	}
	return answer, err
}

// maxResponse is how many bytes of a response are read. No real response is that large.
const maxResponse = 256 << 20

// ask sends a request and decodes the JSON response. It returns an HTTP error status as a *Problem.
func (c *client) ask(ctx context.Context, method, path string, body, into any) error {
	sent, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("write the request as JSON: %w", err)
	}
	r, err := http.NewRequestWithContext(ctx, method, c.base+path, nil)
	if err != nil {
		return fmt.Errorf("create a request to %s: %w", c.base, err)
	}
	if method == http.MethodPost {
		r.Body = io.NopCloser(bytes.NewReader(sent))
		r.ContentLength = int64(len(sent))
		r.Header.Set("Content-Type", "application/json")
	}
	if c.options.Token != "" {
		r.Header.Set("Authorization", "Bearer "+c.options.Token)
	}
	c.bindStore(r, path)
	answer, err := c.http.Do(r)
	if err != nil {
		return c.unreachable(err)
	}
	defer func() { _ = answer.Body.Close() }() // the body was only read
	got, err := io.ReadAll(io.LimitReader(answer.Body, maxResponse))
	switch {
	case err != nil:
		return c.unreachable(err)
	case answer.StatusCode >= 300:
		return c.refused(answer, got)
	}
	c.store.Store(new(answer.Header.Get(StoreHeader)))
	if answer.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := json.Unmarshal(got, into); err != nil {
		return fmt.Errorf("unexpected response from %s (is it a scheduler?): %w", c.base, err)
	}
	return nil
}

func (c *client) unreachable(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err // drop the URL from the message, because it may be long
	}
	return &Problem{Code: "unavailable", Message: fmt.Sprintf("%s does not answer: %v", c.base, err)}
}

// refused returns the error for an HTTP error status: the Problem in the body or, if there is none (as from a
// proxy), one derived from the status.
func (c *client) refused(answer *http.Response, body []byte) error {
	var p Problem
	if json.Unmarshal(body, &p) == nil && p.Code != "" && p.Message != "" {
		return &p
	}
	p = Problem{Code: httpapi.Internal, Message: fmt.Sprintf("%s answers %s", c.base, answer.Status)}
	switch answer.StatusCode {
	case http.StatusUnauthorized:
		p.Code = "token"
		p.Message = httpapi.ErrToken.Error()
	case http.StatusNotFound:
		p.Code = "path"
		p.Message += ": is that a scheduler with dead_letters.enabled?"
	case http.StatusRequestHeaderFieldsTooLarge, http.StatusRequestURITooLong:
		p.Code = "request"
		p.Message += ": the filter is too long for a URL; name fewer positions"
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		p.Code = "unavailable"
	}
	if to := answer.Header.Get("Location"); to != "" {
		p.Message += fmt.Sprintf(" with a redirect: use %s if that address is correct", to)
	}
	return &p
}
