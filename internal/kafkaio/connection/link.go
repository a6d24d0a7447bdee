package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

// ErrAborted means that this process closed the connection.
var ErrAborted = errors.New("connection aborted")

// Link is one connection to a broker. Any goroutine can abort it, which sarama.Broker.Close cannot do during a dial or a request.
// For that purpose, Link dials on sarama's behalf and keeps the socket.
// A Link is never reopened, because a sarama.Broker is unusable after a timeout.
type Link struct {
	Addr   string
	Broker *sarama.Broker
	config sarama.Config
	dialer Dialer
	pool   *pool           // has the backoff between dials and the cluster's identity; nil: neither applies
	ctx    context.Context //nolint:containedctx // ends with the link, which also interrupts dialling
	cancel context.CancelFunc

	security       *Security // nil: neither TLS nor SASL
	tokens         linkTokens
	connectTimeout time.Duration          // set by Open
	pauseTimeouts  func() (resume func()) // of those who wait for Open, during a throttle time; may be nil
	opening        atomic.Bool
	loginBegun     atomic.Bool

	readTimeout atomic.Int64 // ns; 0: the configured read timeout
	lastRead    atomic.Int64 // Unix ns
	written     atomic.Int64 // bytes
	served      atomic.Bool  // at least one request has succeeded since Open
	broken      atomic.Bool

	muted      atomic.Pointer[time.Time] // see MutedUntil
	refusals   atomic.Int32              // fetches in a row that a quota has emptied
	throttling *Throttling               // nil: the link's owner reports throttling

	tracked *trackedConn // only the goroutine that sends a request uses it

	mu       sync.Mutex // guards the fields below
	conn     net.Conn
	step     step
	versions []byte // see received
}

// NewLink returns a link with its own copy of the configuration and the current credentials. It does not
// connect yet.
func NewLink(config *sarama.Config, addr string) *Link {
	l := &Link{Addr: addr, config: *config, Broker: sarama.NewBroker(addr), dialer: &net.Dialer{}, security: securityOf(config)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	if config.Net.Proxy.Enable {
		l.dialer = config.Net.Proxy.Dialer
	}
	l.config.Net.Proxy.Enable = true
	l.config.Net.Proxy.Dialer = l
	if l.security != nil {
		l.tokens.link = l
		l.security.login(l)
	}
	return l
}

// do runs one request, whose timeout begins after the broker's throttle time. It aborts the connection after an error, unless
// the request was not written.
func (l *Link) do(ctx context.Context, timeout time.Duration, request Request) error {
	if err := l.awaitUnmuted(ctx); err != nil {
		return err
	}
	err := l.roundTrip(ctx, timeout, request)
	if err == nil {
		l.served.Store(true)
	} else if closedByBroker(err) {
		return closedError{err, l.Addr}
	}
	return err
}

func (l *Link) roundTrip(ctx context.Context, timeout time.Duration, request Request) error {
	limit, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(limit, l.Abort)
	l.security.refreshToken()
	response, err := request(l.Broker)
	unsupported := errors.Is(err, sarama.ErrUnsupportedVersion) || errors.As(err, new(sarama.PacketEncodingError))
	if !stop() || err != nil && !unsupported {
		l.Abort()
	}
	switch {
	case err == nil:
		l.mute(throttleOf(response))
		return l.checkCluster(response)
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrAborted, context.Cause(ctx))
	case limit.Err() != nil:
		return fmt.Errorf("no answer within %v: %w", timeout, ErrAborted)
	}
	return cmp.Or(l.ReauthenticationError(err), err)
}

// checkCluster aborts the connection if a response has the id of another cluster. That also covers a gateway that changes the
// cluster behind an open connection, though only from its next metadata.
func (l *Link) checkCluster(response any) error {
	if l.pool == nil {
		return nil
	}
	identity := l.pool.client.identity
	if m, ok := response.(*sarama.MetadataResponse); ok && m.ClusterID != nil {
		if err := identity.check(l.Addr, *m.ClusterID, time.Now()); err != nil {
			l.Abort()
			l.lastRead.Store(0) // It was no answer of our coordinator.
			return err
		}
	}
	identity.ownAnswered.Store(true)
	return nil
}

// ReauthenticationError handles a failure of the login that sarama repeats before a SASL session expires (KIP-368).
// The request was then not sent, so it aborts the connection and returns a transport error, which makes callers reconnect and
// resend. For any other error it returns nil.
func (l *Link) ReauthenticationError(err error) error {
	if err == nil {
		return nil
	}
	text := l.explainLogin(err)
	if text == "" {
		return nil
	}
	if errors.Is(err, sarama.ErrIllegalSASLState) {
		text = "the broker refused to repeat the login, which it allows only once a second"
	}
	l.Abort()
	return loginFailure("reauthenticate: "+text, net.ErrClosed)
}

// ok reports whether the connection is still usable. It takes no sarama lock, so it may be called during a request.
func (l *Link) ok() bool { return !l.broken.Load() }

// Close closes the connection without waiting for pending responses.
func (l *Link) Close() {
	l.Abort()
	_ = l.Broker.Close() // The only error is that the broker is not connected.
}

// Dial implements Dialer.
func (l *Link) Dial(network, address string) (net.Conn, error) {
	conn, err := dialWith(l.ctx, l.dialer, network, address)
	if err != nil {
		l.broken.Store(true)
		return nil, err
	}
	l.dialled()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		_ = conn.Close()
		return nil, ErrAborted
	}
	l.conn = conn
	if l.security != nil && l.security.kerberos != nil {
		conn = gssapiConn{conn}
	}
	l.tracked = &trackedConn{Conn: conn, link: l}
	return l.tracked, nil
}

// Abort closes the socket or cancels the dial, without blocking.
func (l *Link) Abort() {
	l.broken.Store(true)
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		_ = l.conn.Close()
	}
}

// BytesWritten returns the bytes written so far. It shows whether a failed request may have reached the
// broker.
func (l *Link) BytesWritten() int64 { return l.written.Load() }

// PeerClosed reports whether the broker has closed the connection. Call it only while no response is pending.
func (l *Link) PeerClosed() bool { return peerClosed(l.socket()) }

func (l *Link) socket() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn
}

// trackedConn wraps a Link's socket, and records the bytes written, the last read and any error in that Link.
type trackedConn struct {
	net.Conn
	link    *Link
	wrapped bool // see Conn.Wrapped
}

// Read implements net.Conn.
func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.link.opening.Load() {
		c.link.received(b[:n])
	}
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
	if c.link.opening.Load() {
		c.link.sending(b)
	}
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

// SetReadDeadline implements net.Conn, and caps the deadline at the Link's read timeout. sarama calls it before each response.
func (c *trackedConn) SetReadDeadline(t time.Time) error {
	if c.link.opening.Load() {
		// Set no deadline while connecting: sarama would ignore the timeout error and treat the connection as open. Link.Open
		// enforces its own timeouts.
		t = time.Time{}
	} else if p := time.Duration(c.link.readTimeout.Load()); p > 0 {
		if limit := time.Now().Add(p); t.IsZero() || limit.Before(t) {
			t = limit
		}
	}
	return c.Conn.SetReadDeadline(t)
}
