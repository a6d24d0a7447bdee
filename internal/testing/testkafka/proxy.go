package testkafka

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/port"
)

// Proxy is a TCP proxy in front of one broker that injects network faults. It is safe for concurrent use. Each
// fault lasts until Resume.
type Proxy struct {
	addr   string
	target string
	work   sync.WaitGroup // every goroutine of the proxy

	service  atomic.Pointer[Service] // nil unless Play was called
	redirect atomic.Pointer[string]  // replaces target; nil unless Redirect was called
	accepted atomic.Int64

	mu       sync.Mutex // protects everything below
	listener net.Listener
	links    map[*link]struct{}
	paused   chan struct{} // nil, or closed by Resume
	delay    time.Duration
	upload   bandwidth
	lossy    bool // the proxy discards the broker's responses
	refusing bool
	closed   bool
}

// NewProxy opens a TCP proxy to the address target, and closes it when the test ends. Kafka clients bypass this proxy once they
// learn the brokers' own addresses from metadata. For proxies that they keep using, start the cluster with WithProxy.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	addr, err := port.Free()
	require.NoError(t, err)
	p, err := openProxy(addr, target)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func openProxy(addr, target string) (*Proxy, error) {
	p := &Proxy{addr: addr, target: target, links: make(map[*link]struct{})}
	if err := p.listen(); err != nil {
		return nil, err
	}
	return p, nil
}

// listen opens the proxy's port. The caller holds mu, unless no other goroutine has the proxy yet.
func (p *Proxy) listen() error {
	listener, err := net.Listen("tcp", p.addr)
	if err != nil {
		return fmt.Errorf("listen for %s: %w", p.target, err)
	}
	p.listener = listener
	p.work.Go(func() { p.accept(listener) })
	return nil
}

// Addr returns the address for clients.
func (p *Proxy) Addr() string { return p.addr }

// Connections counts the open connections of clients.
func (p *Proxy) Connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links)
}

// Accepted counts the connections that clients have opened so far.
func (p *Proxy) Accepted() int { return int(p.accepted.Load()) }

// Pause makes the proxy accept connections and requests without passing any data. After Resume the traffic
// continues where it stopped.
func (p *Proxy) Pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused == nil {
		p.paused = make(chan struct{})
	}
}

// Delay adds a latency of d to each response. Delays do not add up: two responses in a row are both late by d.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// LimitRequests passes at most bytesPerSecond to the broker, over all connections together. Zero means no limit.
func (p *Proxy) LimitRequests(bytesPerSecond int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.upload = bandwidth{rate: bytesPerSecond}
}

// DropResponses passes requests to the broker and discards its responses. Resume closes the connections that lost
// data, because they may be in the middle of a response.
func (p *Proxy) DropResponses() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lossy = true
}

// Drop closes all current connections. New ones are still accepted.
func (p *Proxy) Drop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeLinks(func(*link) bool { return true })
}

// Redirect closes all connections and passes new ones to another address, as if a DNS name had changed.
func (p *Proxy) Redirect(target string) (undo func()) {
	p.redirect.Store(&target)
	p.Drop()
	return func() {
		p.redirect.Store(nil)
		p.Drop()
	}
}

// Refuse closes all connections and refuses new ones, as if the broker were down.
func (p *Proxy) Refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusing || p.closed {
		return
	}
	p.refusing = true
	_ = port.Release(p.listener) // The proxy cannot handle this error.
	p.closeLinks(func(*link) bool { return true })
}

// Resume ends all injected faults.
func (p *Proxy) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = 0
	p.upload = bandwidth{}
	if p.lossy {
		p.lossy = false
		p.closeLinks(func(l *link) bool { return l.lost })
	}
	if p.paused != nil {
		close(p.paused)
		p.paused = nil
	}
	if p.refusing && !p.closed {
		p.refusing = false
		if err := p.listen(); err != nil {
			panic(err) // The port is outside the kernel's ephemeral range, so no other socket should have taken it.
		}
	}
}

// Close ends the proxy and waits for its goroutines.
func (p *Proxy) Close() {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		_ = port.Release(p.listener) // Refuse may have closed the listener already.
		p.closeLinks(func(*link) bool { return true })
	}
	p.mu.Unlock()
	p.work.Wait()
}

func (p *Proxy) closeLinks(which func(*link) bool) {
	for l := range p.links {
		if which(l) {
			l.close()
			delete(p.links, l)
		}
	}
}

func (p *Proxy) accept(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(time.Millisecond) // The client has left, file descriptors ran out, or port.Release is in progress.
			continue
		}
		l := &link{proxy: p, client: client, ended: make(chan struct{})}
		if !p.add(l) {
			_ = client.Close() // The proxy is closed or refusing.
			continue
		}
		p.work.Go(l.run)
	}
}

func (p *Proxy) add(l *link) bool {
	p.accepted.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.refusing {
		return false
	}
	p.links[l] = struct{}{}
	return true
}

func (p *Proxy) remove(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.close()
	delete(p.links, l)
}

// gate returns a channel that Resume closes, or nil if the proxy is not paused.
func (p *Proxy) gate() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused
}

// request returns how long to delay n bytes that arrive from a client now.
func (p *Proxy) request(n int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.upload.reserve(time.Now(), n)
}

// response returns how long to delay a broker response that arrives now, and whether to discard that response.
func (p *Proxy) response(l *link) (late time.Duration, lost bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lossy {
		l.lost = true
	}
	return p.delay, p.lossy
}
