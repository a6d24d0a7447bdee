package connection

import "net"

// Intercept wraps the connection that sarama uses. The wrapper sees whole requests, before encryption.
// Intercept must be called before Open.
func (l *Link) Intercept(wrap func(net.Conn) net.Conn) {
	l.config.Net.Proxy.Dialer = interceptingDialer{l, wrap}
}

type interceptingDialer struct {
	link *Link
	wrap func(net.Conn) net.Conn
}

// Dial implements Dialer.
func (d interceptingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := d.link.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return d.wrap(conn), nil
}
