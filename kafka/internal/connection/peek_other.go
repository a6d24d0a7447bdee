//go:build !unix

package connection

import "net"

// hungUp cannot be told here; the answer that does not come will tell.
func hungUp(net.Conn) bool { return false }
