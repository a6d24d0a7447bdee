// Package clockfile reads the file in which "scheduler dev --test-clock" publishes how far its clock is ahead of the machine's.
// The file has the offset in decimal milliseconds and a newline, and dev replaces it atomically.
package clockfile

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// These files are in dev's data directory.
const (
	configName = "dev-config.yaml"
	name       = "test-clock"
)

// Beside returns the path of the clock file that belongs to a configuration file, or "" if dev did not write that configuration.
// The clock file is missing unless dev has a test clock, and may be until its first step.
func Beside(configFile string) string {
	if target, err := filepath.EvalSymlinks(configFile); err == nil {
		configFile = target
	}
	if filepath.Base(configFile) != configName {
		return ""
	}
	return filepath.Join(filepath.Dir(configFile), name)
}

// Read returns the offset in a clock file. The error wraps fs.ErrNotExist if the file is missing.
func Read(path string) (time.Duration, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("read the test clock: %w", err)
	}
	offset, ok := parse(string(text))
	if !ok {
		return 0, fmt.Errorf("read the test clock: %s has %.40q, must be a number of milliseconds and a newline", path, text)
	}
	return offset, nil
}

// parse requires the newline, without which the number may have been cut short.
func parse(text string) (time.Duration, bool) {
	digits, complete := strings.CutSuffix(text, "\n")
	ms, err := strconv.ParseUint(digits, 10, 64)
	if !complete || err != nil || ms > math.MaxInt64/uint64(time.Millisecond) {
		return 0, false
	}
	return time.Duration(ms) * time.Millisecond, true
}
