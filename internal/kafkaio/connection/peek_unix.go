//go:build unix

package connection

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"

	"delay-scheduler/internal/base/rawsys"
)

// peerClosed peeks at an idle socket and reports whether the broker has closed it. Without this check, a request written to a closed
// socket would have an unknown outcome. Over TLS, any unread data is taken as the close_notify alert.
func peerClosed(conn net.Conn) bool {
	encrypted, isTLS := conn.(*tls.Conn)
	if isTLS {
		conn = encrypted.NetConn()
	}
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return true
	}
	gone := false
	// Use Control, because raw.Read obeys the read deadline, which has passed on an idle connection.
	err = raw.Control(func(fd uintptr) {
		n, err := rawsys.Peek(fd)
		busy := errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EINTR)
		gone = !busy && (err != nil || n == 0 || isTLS)
	})
	return gone || err != nil
}
