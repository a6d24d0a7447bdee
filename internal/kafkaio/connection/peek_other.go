//go:build !unix

package connection

import "net"

// peerClosed returns false, because this platform cannot detect a closed connection without reading.
func peerClosed(net.Conn) bool { return false }
