package connection

import (
	"net"

	"delay-scheduler/internal/auth/token"
)

// The optional interfaces of what the service passes in. They are in a test, because package token links the AWS SDK.
var (
	_ tokenCache    = (*token.Cache)(nil)
	_ contextDialer = (*securedDialer)(nil)
	_ contextDialer = (*net.Dialer)(nil)
)
