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
	size := fs.Blocks - fs.Bfree + fs.Bavail // without the blocks that are kept for root, as in the percentage of df
	return taken + bytesOf(&fs, fs.Bavail), bytesOf(&fs, size), err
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
