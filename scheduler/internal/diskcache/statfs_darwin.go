package diskcache

import "syscall"

func bytesOf(fs *syscall.Statfs_t, blocks uint64) int64 { return int64(blocks * uint64(fs.Bsize)) }
