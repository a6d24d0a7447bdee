package connection

import (
	"cmp"
	"context"
	"time"

	"github.com/IBM/sarama"
)

// Handle is one component's use of a Client. It is safe for concurrent use.
type Handle struct {
	Config *sarama.Config // of the pooled connections; it must not be changed

	client *Client
	class  Class
	ctx    context.Context //nolint:containedctx // Close cancels it
	cancel context.CancelFunc

	// The client's mu guards the fields below.
	active *activity // nil before the first request
	last   string    // the address that answered Ask last
	rotate bool      // the next Ask goes to another broker
}

// WithClient returns options whose handles share a client.
func (o Options) WithClient() Options {
	if o.Client == nil {
		o.Client = NewClient(o)
	}
	return o
}

// Open returns a handle for requests of a class, or for background work if the options say so. It does not connect yet.
func (o Options) Open(class Class) *Handle {
	if o.Background {
		class = background
	}
	client := o.WithClient().Client
	h := &Handle{Config: client.config, client: client, class: class}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close fails the handle's requests in flight and all later ones. Its owner closes its Links and Conns. Close is idempotent.
func (h *Handle) Close() {
	h.client.mu.Lock()
	wasInUse := h.ctx.Err() == nil && h.active != nil
	h.cancel()
	h.client.mu.Unlock()
	if wasInUse {
		h.client.release(h.active)
	}
}

// use returns the client's current state, or an error if the handle is closed. The caller holds the client's mu.
func (h *Handle) use() (*activity, error) {
	if err := h.ctx.Err(); err != nil {
		return nil, err
	}
	if h.active == nil {
		h.active = h.client.acquire(h.class)
	}
	return h.active, nil
}

// scope returns a context that also ends with the handle.
func (h *Handle) scope(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(h.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (h *Handle) poolKey(addr string) poolKey { return poolKey{addr, h.class == background, h.Config} }

func (h *Handle) pool(addr string) (*pool, error) {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	a, err := h.use()
	if err != nil {
		return nil, err
	}
	key := h.poolKey(addr)
	if a.pools[key] == nil {
		a.pools[key] = newPool(h.client, a, key)
	}
	a.pools[key].usedAt = time.Now()
	return a.pools[key], nil
}

// NewLink returns a connection for the caller alone, whose Open obeys the client's backoff. It does not connect yet.
func (h *Handle) NewLink(config *sarama.Config, addr string) *Link {
	l := NewLink(config, addr)
	var err error
	if l.pool, err = h.pool(addr); err != nil {
		l.Abort()
	}
	return l
}

// Borrow calls use with a pooled connection to a broker, and a context that also ends with the handle. It waits at most timeout
// for a free connection, which includes neither connecting nor throttle times.
func (h *Handle) Borrow(ctx context.Context, addr string, timeout time.Duration, use func(context.Context, *Conn) error) error {
	p, err := h.pool(addr)
	if err != nil {
		return err
	}
	ctx, cancel := h.scope(ctx)
	defer cancel()
	link, err := p.take(ctx, h.class, timeout)
	if err != nil {
		return cmp.Or(h.ctx.Err(), err)
	}
	conn := h.NewConn(h.Config, addr)
	conn.link = link
	err = use(ctx, conn)
	p.put(conn.link, h.class, err)
	return err
}

// Do sends one request to a broker, on a pooled connection.
func (h *Handle) Do(ctx context.Context, addr string, timeout time.Duration, request Request) error {
	return h.Borrow(ctx, addr, timeout, func(ctx context.Context, c *Conn) error { return c.Do(ctx, timeout, request) })
}

// Versions asks a broker for the requests that it supports. That also shows whether it answers.
func (h *Handle) Versions(ctx context.Context, addr string) (resp *sarama.ApiVersionsResponse, err error) {
	request := Call((*sarama.Broker).ApiVersions, &sarama.ApiVersionsRequest{Version: 2}, &resp)
	err = h.Do(ctx, addr, max(LookupTimeout, h.Config.Net.DialTimeout), request)
	return resp, err
}
