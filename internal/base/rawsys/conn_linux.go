//go:build !race

package rawsys

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxBytes is the largest raw read or write. The runtime cannot preempt one, so it must be short.
const maxBytes = 128 << 10

// Conn returns a connection that behaves like c. If c is a TCP connection, its small reads and writes are raw system calls.
func Conn(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &conn{tcp, raw}
		}
	}
	return c
}

type conn struct {
	*net.TCPConn
	raw syscall.RawConn // waits for the socket, and applies the deadlines
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (n int, err error) {
	if len(b) == 0 || len(b) > maxBytes {
		return c.TCPConn.Read(b)
	}
	var errno syscall.Errno
	err = c.raw.Read(func(fd uintptr) bool {
		n, errno = transfer(syscall.SYS_READ, fd, b)
		return errno != syscall.EAGAIN
	})
	err = c.result("read", err, errno)
	if err == nil && n == 0 {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, err error) {
	if len(b) == 0 || len(b) > maxBytes {
		return c.TCPConn.Write(b)
	}
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; errno == 0 && n < len(b); {
			var written int
			written, errno = transfer(syscall.SYS_WRITE, fd, b[n:])
			n += written
		}
		return errno != syscall.EAGAIN
	})
	return n, c.result("write", err, errno)
}

func transfer(call, fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		if errno != syscall.EINTR {
			return max(int(n), 0), errno
		}
	}
}

// result returns the error of waiting for the socket, or else that of the system call, as package net would.
func (c *conn) result(op string, waiting error, errno syscall.Errno) error {
	if waiting != nil || errno == 0 {
		return waiting
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
