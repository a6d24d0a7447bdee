package rawsys

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Peek returns 1 if a socket has unread data, and 0 if its peer has closed it. Otherwise the error is EAGAIN.
func Peek(fd uintptr) (int, error) {
	var b byte
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&b)), 1, unix.MSG_PEEK|unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
