package connection

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

// ConnectTimeout bounds an attempt to connect to one broker of several.
const ConnectTimeout = 2 * time.Second

// ErrAborted is what a request gets whose connection was closed by us.
var ErrAborted = errors.New("the connection was given up")

// Link is one connection to one broker that can be given up at any moment. The
// library's Broker holds its lock for a whole round trip, Close included, so a
// request that is not answered (JoinGroup waits for a minute by design) could not be
// interrupted otherwise; and after a timeout a Broker is of no use any more. So a link
// is opened once, and after any trouble closed and replaced.
type Link struct {
	Addr   string
	Broker *sarama.Broker
	config sarama.Config
	dialer Dialer
	wrap   func(net.Conn) net.Conn // optional
	ctx    context.Context         //nolint:containedctx // ends with the link, which also interrupts dialling
	cancel context.CancelFunc

	readTimeout atomic.Int64 // ns; 0: the configured read timeout
	lastRead    atomic.Int64 // Unix ns
	written     atomic.Int64 // bytes
	served      atomic.Bool  // a request was answered
	broken      atomic.Bool

	mu   sync.Mutex // guards conn
	conn net.Conn
}

func NewLink(config *sarama.Config, addr string) *Link {
	l := &Link{Addr: addr, config: forConnection(config), Broker: sarama.NewBroker(addr)}
	l.dialer = &net.Dialer{Timeout: config.Net.DialTimeout}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	if config.Net.Proxy.Enable {
		l.dialer = config.Net.Proxy.Dialer
	}
	l.config.Net.Proxy.Enable, l.config.Net.Proxy.Dialer = true, l
	return l
}

// Open connects and introduces us, within a time. On an error the link is closed.
func (l *Link) Open(timeout time.Duration) error {
	expired := time.AfterFunc(timeout, l.Abort)
	err := l.Broker.Open(&l.config)
	if err == nil {
		_, err = l.Broker.Connected()
	}
	switch {
	case !expired.Stop():
		err = fmt.Errorf("no answer within %v: %w", timeout, ErrAborted)
	case err == nil && !l.ok():
		err = ErrAborted
	}
	if err != nil {
		l.Close()
		return fmt.Errorf("connect to broker %s: %w", l.Addr, Simplify(explainOpening(l.dialer, err)))
	}
	return nil
}

// do runs one request. request returns errors of the connection only; any of them
// makes the link useless, and the caller closes it.
func (l *Link) do(ctx context.Context, timeout time.Duration, request func(*sarama.Broker) error) error {
	limit, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(limit, l.Abort)
	defer stop()
	err := request(l.Broker)
	switch {
	case err == nil:
		l.served.Store(true)
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrAborted, context.Cause(ctx))
	case limit.Err() != nil:
		return fmt.Errorf("no answer within %v: %w", timeout, ErrAborted)
	case !l.served.Load():
		return explainFirst(l.dialer, err)
	}
	return err
}

// ok is false once anything went wrong with the connection. It takes no lock of the
// library, so it can be asked while a request is pending.
func (l *Link) ok() bool { return !l.broken.Load() }

// Close gives up the connection. It does not wait for an answer.
func (l *Link) Close() {
	l.Abort()
	_ = l.Broker.Close() // only says that it is not connected
}

// Dial implements Dialer.
func (l *Link) Dial(network, address string) (net.Conn, error) {
	conn, err := dialWith(l.ctx, l.dialer, network, address)
	if err != nil {
		l.broken.Store(true)
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		_ = conn.Close()
		return nil, ErrAborted
	}
	if l.wrap != nil {
		conn = l.wrap(conn)
	}
	l.conn = conn
	return &trackedConn{Conn: conn, link: l}, nil
}

// Abort closes the connection, or keeps it from being made.
func (l *Link) Abort() {
	l.broken.Store(true)
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		_ = l.conn.Close()
	}
}

// BytesWritten lets a caller tell a write that sent nothing from one the broker may have seen.
func (l *Link) BytesWritten() int64 { return l.written.Load() }

// PeerClosed reports whether the broker has closed the connection. No response may be pending.
func (l *Link) PeerClosed() bool { return peerClosed(l.socket()) }

func (l *Link) socket() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn
}

// trackedConn notes trouble and applies the patience.
type trackedConn struct {
	net.Conn
	link *Link
}

// Read implements net.Conn.
func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.link.lastRead.Store(time.Now().UnixNano())
	}
	if err != nil {
		c.link.broken.Store(true)
	}
	return n, err
}

// Write implements net.Conn.
func (c *trackedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.link.written.Add(int64(n))
	if err != nil {
		c.link.broken.Store(true)
	}
	return n, err
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.link.broken.Store(true)
	return c.Conn.Close()
}

// SetReadDeadline is called by the library before it waits for an answer.
func (c *trackedConn) SetReadDeadline(t time.Time) error {
	if p := time.Duration(c.link.readTimeout.Load()); p > 0 {
		if limit := time.Now().Add(p); t.IsZero() || limit.Before(t) {
			t = limit
		}
	}
	return c.Conn.SetReadDeadline(t)
}
