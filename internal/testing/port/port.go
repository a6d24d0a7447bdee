// Package port finds free ports for the brokers, schedulers and proxies that tests and benchmarks start. A port
// that the kernel picks (port 0) is not safe to close and pass on, because another test or any outgoing connection
// could take it first.
//
// The caller opens the port. The package is safe for concurrent use, also by several processes.
package port

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// This package hands out ports below the kernel's ephemeral range (from 32768 on Linux, 49152 elsewhere). Otherwise an outgoing
// connection could take a test server's port while the server starts or restarts.
const (
	first   = 20_000
	blocks  = 30
	inBlock = 400
)

// own is the block of ports reserved for this process. Other processes that use this package skip the block until this one exits.
var own struct {
	sync.Mutex              // protects what follows
	guard      net.Listener // reserves the block by listening on its first port; nil before the first use
	base       int          // the block's first port
	next       int          // offset from base of the next port to try, 1 to inBlock-1
}

// Free returns an address (127.0.0.1:port) on which nothing listens. The same port is returned again only after
// hundreds of others, so the caller has time to open it.
func Free() (string, error) {
	own.Lock()
	defer own.Unlock()
	if own.guard == nil {
		if err := claim(); err != nil {
			return "", err
		}
	}
	for range inBlock - 1 {
		port := own.base + own.next
		own.next = own.next%(inBlock-1) + 1
		listener, err := listen(port)
		if err != nil {
			continue // Another program or an earlier caller is using the port.
		}
		if err := Release(listener); err != nil {
			return "", fmt.Errorf("look for a free port: %w", err)
		}
		return address(port), nil
	}
	return "", fmt.Errorf("look for a free port: all from %d to %d are in use", own.base+1, own.base+inBlock-1)
}

// Release closes a listener so that its port can be used again at once. Close alone is not enough: a child process between fork
// and exec holds a copy of every socket, and that copy keeps listening. So Release also shuts the socket down, which stops all
// copies on Linux and has no effect elsewhere.
func Release(listener net.Listener) error {
	if conn, ok := listener.(syscall.Conn); ok {
		if raw, err := conn.SyscallConn(); err == nil {
			// Ignore the error: raw.Control fails only if the listener is already closed, and listener.Close reports that too.
			_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
		}
	}
	return listener.Close()
}

// claim reserves a block of ports for this process by listening on the block's first port. That works as a lock between processes,
// which the kernel releases at exit. The caller must hold the mutex of the variable own.
func claim() error {
	start := rand.IntN(blocks)
	for i := range blocks {
		base := first + (start+i)%blocks*inBlock
		if guard, err := listen(base); err == nil {
			own.guard, own.base, own.next = guard, base, 1
			return nil
		}
	}
	return errors.New("look for a free port: other processes have taken all that there are")
}

func listen(port int) (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", address(port))
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
