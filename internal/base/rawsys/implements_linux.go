//go:build !race

package rawsys

import "syscall"

// The Kafka client needs the socket to see that a broker has closed an idle connection.
var _ syscall.Conn = (*conn)(nil)
