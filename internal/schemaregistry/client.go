package schemaregistry

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

const (
	defaultTimeout = 3 * time.Second // below the time for which a console page waits
	// retryAfter is how long a failure is remembered: a search then pays for one timeout, not for one a record.
	retryAfter = 30 * time.Second
	// spareTimeouts is how many request timeouts the references of a schema may take together.
	spareTimeouts = 4
	// maxConversions limits the memory that large records take together.
	maxConversions = 2
	maxCached      = 2000
	maxCachedText  = 16 << 20
)

var (
	// ErrNotConfigured is the error of a nil Client.
	ErrNotConfigured = errors.New("no registry is configured: set schema_registry.url to decode it")
	// ErrUnknownSchema means that the registry has no schema with the id.
	ErrUnknownSchema = errors.New("the Schema Registry does not have")
	// ErrUnavailable marks failures of the registry as a whole: it does not answer, or it refuses the credentials.
	ErrUnavailable = errors.New("the Schema Registry is unavailable")
)

// Options configure a Client.
type Options struct {
	// URLs are tried in order until one answers. They must not contain credentials.
	URLs []string
	// TLS returns the configuration for a new connection to host. If it is nil, the system's roots are used.
	TLS func(host string) *tls.Config
	// Authorize adds credentials to a request. It may be nil.
	Authorize func(*http.Request) error
	// Timeout limits each request. Zero means 3 seconds.
	Timeout time.Duration
}

// Client reads and caches schemas. It is safe for concurrent use.
type Client struct {
	api        *sr.Client
	timeout    time.Duration // for one schema with its references
	fetching   chan struct{} // admits one fetch at a time, so that callers share its result
	converting chan struct{}

	mu     sync.Mutex // guards the fields below
	cache  map[schemaID]entry
	size   int   // of the text of the cached schemas
	outage entry // the last failure of the registry as a whole
}

// entry is a schema, which never changes, or a failure, which expires.
type entry struct {
	schema  *schema
	err     error
	expires time.Time
}

// New returns a Client. It makes no request.
func New(o Options) (*Client, error) {
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	api, err := sr.NewClient(sr.URLs(o.URLs...), sr.HTTPClient(httpClient(o)), sr.PreReq(o.Authorize), sr.UserAgent("delay-scheduler"))
	if err != nil {
		return nil, fmt.Errorf("create the Schema Registry client: %w", err)
	}
	return &Client{
		api: api, timeout: o.Timeout * time.Duration(len(o.URLs)+spareTimeouts), cache: map[schemaID]entry{},
		fetching: make(chan struct{}, 1), converting: make(chan struct{}, maxConversions),
	}, nil
}

// Check returns an error unless the registry answers and accepts the credentials.
func (c *Client) Check(ctx context.Context) error {
	if c == nil {
		return ErrNotConfigured
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// Unlike the list of subjects, this answer is small, and every registry knows the path.
	if _, err := c.api.SupportedTypes(ctx); err != nil {
		return errors.New(describe(err))
	}
	return nil
}

func (c *Client) schema(ctx context.Context, id schemaID) (*schema, error) {
	if e, ok := c.cached(id, time.Now()); ok {
		return e.schema, e.err
	}
	select {
	case c.fetching <- struct{}{}:
		defer func() { <-c.fetching }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if e, ok := c.cached(id, time.Now()); ok {
		return e.schema, e.err
	}
	limited, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	s, err := c.load(limited, id)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx) // The caller gave up, which says nothing about the registry.
	}
	c.store(id, entry{schema: s, err: err, expires: time.Now().Add(retryAfter)})
	return s, err
}

func (c *Client) cached(id schemaID, now time.Time) (entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.cache[id]; e.schema != nil || now.Before(e.expires) {
		return e, true
	}
	return c.outage, now.Before(c.outage.expires)
}

func (c *Client) store(id schemaID, e entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(e.err, ErrUnavailable) {
		c.outage = e
		return
	}
	if e.schema != nil {
		c.size += e.schema.size
	}
	for other, old := range c.cache { // evicts at random
		if len(c.cache) < maxCached && c.size <= maxCachedText {
			break
		}
		if delete(c.cache, other); old.schema != nil {
			c.size -= old.schema.size
		}
	}
	c.cache[id] = e
}
