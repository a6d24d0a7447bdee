//go:build unix && !linux

package rawsys

import "syscall"

// Peek returns 1 if a socket has unread data, and 0 if its peer has closed it. Otherwise the error is EAGAIN.
func Peek(fd uintptr) (int, error) {
	var b [1]byte
	n, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n, err
}
