package diskcache

import (
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	punchHole  = 0x03 // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
	tmpfsMagic = 0x01021994
)

// Discard implements File.
func (f unlinkedFile) Discard(at, length int64) error {
	return f.control(func(fd int) error { return syscall.Fallocate(fd, punchHole, at, length) })
}

// WriteBack implements File. A write that has failed shows when its block is read.
func (f unlinkedFile) WriteBack() {
	_ = f.control(func(fd int) error {
		return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	})
}

func bytesOf(fs *syscall.Statfs_t, blocks uint64) int64 { return int64(blocks * uint64(fs.Frsize)) }

func inMemory(dir string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Type == tmpfsMagic
}
