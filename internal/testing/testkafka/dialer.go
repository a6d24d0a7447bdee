package testkafka

import (
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Timeout is how long tests wait for an expected event. Only a failing test waits that long.
const Timeout = time.Minute

// RequireReturns fails the test if the given function does not return within Timeout. To show that a call returns without
// waiting for its own timeout, set that timeout longer than Timeout.
func RequireReturns(t testing.TB, call func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		call()
	}()
	select {
	case <-done:
	case <-time.After(Timeout):
		require.FailNow(t, "the call did not return")
	}
}

// DialFunc is a function with a Dial method, for use as a Kafka client's dialer.
type DialFunc func(network, address string) (net.Conn, error)

func (d DialFunc) Dial(network, address string) (net.Conn, error) { return d(network, address) }

// SilentPipe returns a dialer that simulates a broker that never answers. onRequest is called when a connection receives its first
// byte. The connections are in-memory pipes, so they work under testing/synctest.
func SilentPipe(onRequest func()) DialFunc {
	return DialFunc(func(string, string) (net.Conn, error) {
		client, peer := net.Pipe()
		go func() {
			if _, err := peer.Read(make([]byte, 1)); err == nil {
				onRequest()
			}
		}()
		return client, nil
	})
}

// Addrs is an Endpoint made of a list of addresses.
type Addrs []string

// Addrs implements Endpoint.
func (a Addrs) Addrs() []string { return a }

// FrozenDialer simulates a network outage. While it is frozen, dials fail and writes block, but no connection is
// closed.
type FrozenDialer struct {
	mu     sync.Mutex
	thawed chan struct{} // nil unless frozen; closed by Thaw
}

func (d *FrozenDialer) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.thawed = make(chan struct{})
}

func (d *FrozenDialer) Thaw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.thawed)
	d.thawed = nil
}

func (d *FrozenDialer) state() chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.thawed
}

// Dial opens a connection whose writes block while d is frozen. It fails if d is frozen now.
func (d *FrozenDialer) Dial(network, address string) (net.Conn, error) {
	if d.state() != nil {
		return nil, errors.New("the network is down")
	}
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &frozenConn{Conn: conn, dialer: d, closed: make(chan struct{})}, nil
}

type frozenConn struct {
	net.Conn
	dialer *FrozenDialer
	once   sync.Once
	closed chan struct{}
}

func (c *frozenConn) wait() error {
	if thawed := c.dialer.state(); thawed != nil {
		select {
		case <-thawed:
		case <-c.closed:
			return net.ErrClosed
		}
	}
	return nil
}

// Write blocks while the dialer is frozen.
func (c *frozenConn) Write(b []byte) (int, error) {
	if err := c.wait(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Close also releases a blocked Write.
func (c *frozenConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
