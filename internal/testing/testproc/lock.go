package testproc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// exclusive records which test of this process, if any, holds the lock that Exclusive takes.
var exclusive struct {
	sync.Mutex // protects holder
	holder     string
}

// Exclusive takes a lock until the test ends, so that heavy tests run one at a time across all packages of this checkout. Call it
// after t.Parallel and before anything that has a deadline. The test that holds the lock, and its subtests, may call it again.
// Those subtests must not be parallel: other tests that wait for the lock could fill every -parallel slot and deadlock.
func Exclusive(t testing.TB) {
	t.Helper()
	exclusive.Lock()
	held := strings.HasPrefix(t.Name()+"/", exclusive.holder+"/")
	exclusive.Unlock()
	if held {
		return
	}
	unlock, err := lock("exclusive")
	if err != nil {
		t.Fatal(err)
	}
	setHolder(t.Name())
	t.Cleanup(func() {
		setHolder("")
		unlock()
	})
}

func setHolder(name string) {
	exclusive.Lock()
	defer exclusive.Unlock()
	exclusive.holder = name
}

// lock takes a file lock, which the kernel releases if the process is killed.
func lock(name string) (unlock func(), err error) {
	root, err := repositoryRoot()
	if err != nil {
		return nil, err
	}
	path := filepath.Join(root, cacheDir, name+".lock")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	file, err := LockFile(path, syscall.LOCK_EX)
	return func() { _ = file.Close() }, err
}

// LockFile makes the file and locks it until it is closed or the process ends.
func LockFile(path string, how int) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open a lock: %w", err)
	}
	if err := syscall.Flock(int(file.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), file.Close())
	}
	return file, nil
}
