package devbroker

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
)

var hostName = regexp.MustCompile(`^[a-zA-Z0-9_]([a-zA-Z0-9_.-]{0,252})$`)

// CheckAddress returns an error unless clients could connect to address. It does not look the host up, because the name may
// be known only to the clients.
func CheckAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is no address: want HOST:PORT, as in localhost:19092", address)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("the port of %q must be 1 to 65535", address)
	}
	ip := net.ParseIP(host)
	if ip.IsUnspecified() || ip == nil && !hostName.MatchString(host) {
		return fmt.Errorf("clients cannot connect to the host of %q: give a name or an IP address, as in localhost:19092", address)
	}
	return nil
}

// Advertise changes the address that clients are told to use. It needs Options.Advertise or Options.Clock.
func (b *Broker) Advertise(address string) error {
	if b.listener.local == nil {
		return errors.New("the advertised address is fixed: start the broker with one")
	}
	if err := CheckAddress(address); err != nil {
		return err
	}
	b.listener.advertised.Store(&address)
	return nil
}

// Advertised returns the address that clients are told to use.
func (b *Broker) Advertised() string { return b.listener.Addr().String() }

// LocalAddr returns an address that works for clients on this machine, whatever is advertised.
func (b *Broker) LocalAddr() string {
	if b.listener.local == nil {
		return b.addr
	}
	return b.listener.local.Addr().String()
}

// listener is what kfake listens on. kfake advertises its Addr. If that can differ from the real address, listener also
// accepts connections on a loopback port, whose clients are told that port instead.
type listener struct {
	public     net.Listener
	local      net.Listener // may be nil
	advertised atomic.Pointer[string]

	appendTimes appendTimes

	accepted  chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
	accepting sync.WaitGroup
}

func newListener(o Options) (*listener, error) {
	if o.Advertise != "" {
		if err := CheckAddress(o.Advertise); err != nil {
			return nil, fmt.Errorf("advertise the broker: %w", err)
		}
	}
	public, err := listen(o.Listen)
	if err != nil {
		return nil, err
	}
	l := &listener{public: public, accepted: make(chan net.Conn), closed: make(chan struct{})}
	l.advertised.Store(new(public.Addr().String()))
	if o.Advertise == "" && o.Clock == nil {
		return l, nil
	}
	if o.Advertise != "" {
		l.advertised.Store(&o.Advertise)
	}
	if l.local, err = listen("127.0.0.1:0"); err != nil {
		return nil, errors.Join(err, public.Close())
	}
	l.accepting.Go(func() { l.accept(l.public) })
	l.accepting.Go(func() { l.accept(l.local) })
	return l, nil
}

func (l *listener) accept(from net.Listener) {
	for {
		conn, err := from.Accept()
		if err != nil {
			return
		}
		select {
		case l.accepted <- l.newConn(conn, from == l.local):
		case <-l.closed:
			_ = conn.Close() // Nothing was written.
			return
		}
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	if l.local == nil {
		conn, err := l.public.Accept()
		if err != nil {
			return nil, err
		}
		return l.newConn(conn, false), nil
	}
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() (err error) {
	l.closeOnce.Do(func() {
		close(l.closed)
		err = l.public.Close()
		if l.local != nil {
			err = errors.Join(err, l.local.Close())
		}
		l.accepting.Wait()
	})
	return err
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return hostPort(*l.advertised.Load()) }

// hostPort is a TCP address whose host may be a name.
type hostPort string

func (hostPort) Network() string  { return "tcp" }
func (a hostPort) String() string { return string(a) }
