package kafka

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
)

// connection is a way to one broker that outlives its links: one is opened when a
// request needs it and closed after any trouble. It is used by one goroutine.
type connection struct {
	config *sarama.Config
	addr   string
	wrap   func(net.Conn) net.Conn // optional; applied to each new socket
	link   *link                   // nil: none
}

// socket returns the wrapped socket. It is valid after a successful request.
func (c *connection) socket() net.Conn { return c.link.socket() }

// do makes one request; within bounds the answer, not the connecting. call returns
// what the library returns: what the answer says stays with the caller.
func (c *connection) do(ctx context.Context, within time.Duration, call func(*sarama.Broker) error) error {
	if err := c.open(ctx); err != nil {
		return err
	}
	err := c.link.do(ctx, within, call)
	if err == nil {
		return nil
	}
	c.close()
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return fmt.Errorf("broker %s: %w", c.addr, plain(err))
}

func (c *connection) open(ctx context.Context) error {
	if c.link != nil && c.link.ok() {
		return nil
	}
	c.close()
	l := newLink(c.config, c.addr)
	l.wrap = c.wrap
	stop := context.AfterFunc(ctx, l.abort)
	defer stop()
	if err := l.open(connectTimeout); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}
	c.link = l
	return nil
}

func (c *connection) close() {
	if c.link != nil {
		c.link.close()
		c.link = nil
	}
}

// signal wakes a loop that waits on a channel of capacity 1.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// call adapts a method of sarama.Broker to the request functions of this package.
func call[Req, Resp any](method func(*sarama.Broker, Req) (Resp, error), req Req, resp *Resp) func(*sarama.Broker) error {
	return func(b *sarama.Broker) (err error) {
		*resp, err = method(b, req)
		return err
	}
}
