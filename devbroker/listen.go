package devbroker

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"
)

// Listening is retried briefly, because a port can stay in use for a moment after the previous broker closed it.
const (
	listenTimeout = 500 * time.Millisecond
	listenPause   = 20 * time.Millisecond
)

func listen(address string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("listen on %q: want host:port, as in --listen 127.0.0.1:9092: %w", address, err)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return nil, fmt.Errorf("listen on %q: %q is no port, want 0 (any free one) to 65535", address, port)
	}
	listener, err := listenWithRetries(address)
	if portInUse(err) {
		return nil, fmt.Errorf("listen on %s: the port is in use by another process (a Kafka, or another dev broker?): "+
			"stop that one, or choose a free port with --listen %s: %w", address, net.JoinHostPort(hintHost(host), "PORT"), err)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: choose an address of this machine with --listen 127.0.0.1:PORT: %w", address, err)
	}
	return withoutWildcard(listener), nil
}

func listenWithRetries(address string) (net.Listener, error) {
	for deadline := time.Now().Add(listenTimeout); ; {
		listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
		if !portInUse(err) || time.Now().After(deadline) {
			return listener, err
		}
		<-time.After(listenPause)
	}
}

func hintHost(host string) string {
	if host == "" {
		return "127.0.0.1"
	}
	return host
}

// advertised is a listener on a wildcard address that reports 127.0.0.1 as its address. The broker advertises that
// address to clients, which cannot connect to 0.0.0.0.
type advertised struct {
	net.Listener
	addr *net.TCPAddr
}

func (a advertised) Addr() net.Addr { return a.addr }

func withoutWildcard(listener net.Listener) net.Listener {
	addr, ok := listener.Addr().(*net.TCPAddr)
	if !ok || !addr.IP.IsUnspecified() {
		return listener
	}
	return advertised{listener, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: addr.Port}}
}
