package diskcache

import "syscall"

const (
	punchHole  = 0x03 // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
	tmpfsMagic = 0x01021994
)

// Discard implements File. If the file system has no holes, the space is still reused.
func (f unlinkedFile) Discard(at, length int64) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Fallocate(int(fd), punchHole, at, length) })
	}
}

func inMemory(dir string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Type == tmpfsMagic
}
