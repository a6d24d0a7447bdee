//go:build !linux || race

package rawsys

import "net"

// Conn returns c.
func Conn(c net.Conn) net.Conn { return c }
