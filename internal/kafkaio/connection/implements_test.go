package connection

import "net"

// The optional interfaces of what the service passes in.
var (
	_ contextDialer = (*securedDialer)(nil)
	_ contextDialer = (*net.Dialer)(nil)
)

// Package token asserts these methods for its Cache. An import of it, even here, would add the AWS SDK to every user's go.sum.
var _ tokenCache = interface {
	Refresh() error
	Rejected(token string)
}(nil)
