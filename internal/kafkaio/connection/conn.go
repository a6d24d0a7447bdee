package connection

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
)

// Request sends one request. It returns the response, for its throttle time, and only the error that sarama returned: the
// caller checks the error codes afterwards.
type Request func(*sarama.Broker) (response any, err error)

// Call returns a Request that sends req with the given method and sets *resp.
func Call[Req, Resp any](method func(*sarama.Broker, Req) (Resp, error), req Req, resp *Resp) Request {
	return func(b *sarama.Broker) (_ any, err error) {
		*resp, err = method(b, req)
		return *resp, err
	}
}

// Conn connects to one broker on demand and reconnects after a failure. One goroutine uses it.
type Conn struct {
	Config *sarama.Config
	Addr   string

	handle *Handle
	link   *Link
}

// NewConn returns a connection for the caller alone. It does not connect yet.
func (h *Handle) NewConn(config *sarama.Config, addr string) *Conn {
	return &Conn{Config: config, Addr: addr, handle: h}
}

// Do sends one request. The timeout includes neither connecting nor the broker's throttle time.
func (c *Conn) Do(ctx context.Context, timeout time.Duration, request Request) error {
	if !c.AwaitUnmuted(ctx) {
		return context.Cause(ctx)
	}
	if err := c.open(ctx); err != nil {
		return err
	}
	err := c.link.do(ctx, timeout, request)
	if err == nil {
		return nil
	}
	if !c.link.ok() {
		c.Close()
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return fmt.Errorf("broker %s: %w", c.Addr, Simplify(err))
}

// AwaitUnmuted waits until the broker's throttle time is over (KIP-219), and returns false if ctx ends first.
func (c *Conn) AwaitUnmuted(ctx context.Context) bool {
	if c.link == nil {
		return true
	}
	return c.link.awaitUnmuted(ctx) == nil || ctx.Err() == nil // The next request replaces an aborted link.
}

// Wrapped returns the wrapper of the current socket, and installs it at the first call. Call it in a Request, before sending.
func (c *Conn) Wrapped(wrap func(net.Conn) net.Conn) net.Conn {
	tracked := c.link.tracked
	if !tracked.wrapped {
		tracked.Conn = wrap(tracked.Conn)
		tracked.wrapped = true
	}
	return tracked.Conn
}

func (c *Conn) open(ctx context.Context) error {
	if c.link != nil && c.link.ok() {
		return nil
	}
	c.Close()
	l := c.handle.NewLink(c.Config, c.Addr)
	if err := l.openFor(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	c.link = l
	return nil
}

// Close disconnects. The next request reconnects.
func (c *Conn) Close() {
	if c.link != nil {
		c.link.Close()
		c.link = nil
	}
}
