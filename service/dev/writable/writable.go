// Package writable finds a writable directory for files whose path is not configured. The container image and the
// systemd unit have no home directory, and the image has no temporary directory. The package keeps no state.
package writable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// StateDir is the only directory that the scheduler can write to when it runs from the container image or the systemd unit.
const StateDir = "/var/lib/delay-scheduler"

// Dir reports whether this process can create files in dir, after creating dir if it is missing.
// It leaves nothing behind.
func Dir(dir string) bool {
	probe, err := os.MkdirTemp(dir, ".probe-")
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return Dir(parent)
	}
	return err == nil && os.Remove(probe) == nil
}

// MkdirTemp is os.MkdirTemp in the system's temporary directory, or else in StateDir.
func MkdirTemp(pattern string) (string, error) {
	dir, err := os.MkdirTemp("", pattern)
	if err != nil {
		if dir, again := os.MkdirTemp(StateDir, pattern); again == nil {
			return dir, nil
		}
	}
	return dir, err
}
