//go:build linux || darwin

package diskcache

import (
	"cmp"
	"errors"
	"syscall"
)

const statBlockBytes = 512

// Space implements File.
func (f unlinkedFile) Space() (usable, total int64, err error) {
	var fs syscall.Statfs_t
	var before, after syscall.Stat_t // The smaller counts, because the file may be written or discarded meanwhile.
	err = f.control(func(fd int) error {
		return cmp.Or(syscall.Fstat(fd, &before), syscall.Fstatfs(fd, &fs), syscall.Fstat(fd, &after))
	})
	taken := min(before.Blocks, after.Blocks) * statBlockBytes
	available, total := spaceOf(&fs)
	return taken + available, total, err
}

// spaceOf measures a file system as the kubelet does: the blocks kept for root are part of the total, and are not available.
func spaceOf(fs *syscall.Statfs_t) (available, total int64) {
	return bytesOf(fs, fs.Bavail), bytesOf(fs, fs.Blocks)
}

// control calls the system with the file's descriptor, and again if a signal interrupts that.
func (f unlinkedFile) control(call func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	closedErr := raw.Control(func(fd uintptr) {
		err = call(int(fd))
		for errors.Is(err, syscall.EINTR) {
			err = call(int(fd))
		}
	})
	return cmp.Or(closedErr, err)
}
