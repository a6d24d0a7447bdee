package progresslog

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/kafka/internal/fetch"
)

const (
	// brokerConnections bounds a pool's connections to one broker. With a round trip of 1 ms they
	// serve 8,000 records a second.
	brokerConnections = 8
	// idleLimit is how long a connection may be unused; the next call to the pool then closes it. The scheduler checks its
	// progress records once a minute, so a longer limit saves each check a new connection and login.
	idleLimit = 2 * time.Minute
)

// pool lends connections, and opens one only if none is idle.
type pool struct {
	conf *sarama.Config

	mu     sync.Mutex               // guards the fields below
	slots  map[string]chan struct{} // by address; one element for each lent connection
	idle   []*conn                  // least recently used first
	closed bool
}

type conn struct {
	*fetch.Conn
	returned   time.Time // when it was last returned to the pool; zero if new
	mutedUntil time.Time // end of the broker's throttle time
}

func newPool(conf *sarama.Config) *pool { return &pool{conf: conf, slots: map[string]chan struct{}{}} }

// with calls the callback with a pooled connection, waiting at most timeout for a free one.
// It repeats the call if the broker had closed that connection while it was idle.
func (p *pool) with(ctx context.Context, addr string, timeout time.Duration, use func(*conn) error) error {
	slots, limit := p.slotsOf(addr), time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case slots <- struct{}{}:
	case <-limit.C:
		return fmt.Errorf("broker %s: no answer to earlier requests within %v", addr, timeout)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-slots }()
	c := p.take(addr)
	defer p.put(c)
	err := use(c)
	if !c.returned.IsZero() && ctx.Err() == nil && connection.IsTransport(err) && !connection.IsTimeout(err) {
		err = use(c)
	}
	return err
}

func (p *pool) slotsOf(addr string) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.slots[addr] == nil {
		p.slots[addr] = make(chan struct{}, brokerConnections)
	}
	return p.slots[addr]
}

func (p *pool) take(addr string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 && time.Since(p.idle[0].returned) > idleLimit {
		p.idle[0].Close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	for i, c := range slices.Backward(p.idle) {
		if c.Addr == addr {
			p.idle = slices.Delete(p.idle, i, i+1)
			return c
		}
	}
	return &conn{Conn: fetch.NewConn(p.conf, addr)}
}

func (p *pool) put(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		c.Close()
		return
	}
	c.returned = time.Now()
	p.idle = append(p.idle, c)
}

// close closes the idle connections, and the others when they are returned.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.Close()
	}
	p.idle, p.closed = nil, true
}
