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
	defaultTimeout = 3 * time.Second // shorter than the time that a console page waits for its data
	// retryAfter is how long a failed schema lookup is cached. If the registry is down, a search of many records then waits for
	// one timeout, instead of one for each record.
	retryAfter = 30 * time.Second
	// spareTimeouts is the extra time allowed for fetching the schemas that a schema references, as a multiple of
	// Options.Timeout.
	spareTimeouts = 4
	// maxConversions is how many keys or values may be decoded or encoded at once. It bounds the memory used for large records.
	maxConversions = 2
	maxCached      = 2000
	maxCachedText  = 16 << 20
)

var (
	// ErrNotConfigured is returned by the methods of a nil Client, which stands for no configured Schema Registry.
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
	timeout    time.Duration // the time limit for fetching one schema and all the schemas that it references
	fetching   chan struct{} // a semaphore of size one, so that callers who need the same schema fetch it only once
	converting chan struct{}

	mu     sync.Mutex // guards the fields below
	cache  map[schemaID]entry
	size   int   // the total bytes of the cached schemas' text
	outage entry // the last ErrUnavailable; until it expires, it is returned for every schema that is not cached
}

// entry is a cached result of a schema lookup. A schema stays valid forever, and an error only until expires.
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
	// Ask for the supported schema types: every registry serves that path, and the response is small, unlike the
	// list of subjects.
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
		return nil, context.Cause(ctx) // Do not cache the error: the caller gave up, and the registry may be fine.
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
		delete(c.cache, other)
		if old.schema != nil {
			c.size -= old.schema.size
		}
	}
	c.cache[id] = e
}
