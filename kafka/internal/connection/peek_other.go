//go:build !unix

package connection

import "net"

// peerClosed cannot be detected on this platform.
func peerClosed(net.Conn) bool { return false }
