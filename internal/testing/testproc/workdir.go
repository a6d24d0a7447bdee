package testproc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Workdir is a server's temporary directory. If the test process is killed, the next NewWorkdir removes it. A
// file lock, which the kernel releases with the process, shows which directories are in use.
type Workdir struct {
	Path string
	lock *os.File
}

const lockName = "lock"

// NewWorkdir makes a directory whose name begins with prefix.
func NewWorkdir(prefix string) (*Workdir, error) {
	sweepWorkdirs(prefix)
	for {
		path, err := os.MkdirTemp("", prefix)
		if err != nil {
			return nil, fmt.Errorf("make a directory for a server: %w", err)
		}
		lock, err := LockFile(filepath.Join(path, lockName), syscall.LOCK_EX)
		if err != nil {
			return nil, errors.Join(err, os.RemoveAll(path))
		}
		// Check that the directory still exists: another process may have removed it as abandoned before the lock was taken.
		if _, err := os.Stat(lock.Name()); err == nil {
			return &Workdir{path, lock}, nil
		}
		if err := lock.Close(); err != nil {
			return nil, fmt.Errorf("close a lock: %w", err)
		}
	}
}

// Remove deletes the directory.
func (w *Workdir) Remove() error {
	return errors.Join(os.RemoveAll(w.Path), w.lock.Close())
}

// sweepWorkdirs removes the directories of killed test processes. It skips those without a lock file, which are
// just being created.
func sweepWorkdirs(prefix string) {
	paths, _ := filepath.Glob(filepath.Join(os.TempDir(), prefix+"*", lockName)) // A leftover does no harm.
	for _, path := range paths {
		if lock, err := LockFile(path, syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			_ = os.RemoveAll(filepath.Dir(path)) // Another process may be removing it too.
			_ = lock.Close()
		}
	}
}
