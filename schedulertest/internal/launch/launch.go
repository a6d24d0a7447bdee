// Package launch starts "scheduler dev" for package schedulertest, and ends it with the test.
package launch

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
)

// Addresses are where a test reaches the scheduler.
type Addresses struct {
	Brokers string `json:"brokers"`
	HTTP    string `json:"http"` // a URL without a path
}

// Container starts an image with the arguments, and returns the addresses of its mapped ports once it is ready.
// config is the path of a configuration file on this machine, or empty.
// Container is nil unless package schedulertest/container is imported, which keeps Testcontainers out of the main module.
var Container func(ctx context.Context, t testing.TB, image, config string, args []string) (Addresses, error)

// Ready returns the addresses in the line that "scheduler dev -o json" prints when it is ready, if output has that line.
func Ready(output string) (Addresses, bool) {
	for line := range strings.Lines(output) {
		var a Addresses
		err := json.Unmarshal([]byte(line), &a)
		if err == nil && a.Brokers != "" && a.HTTP != "" {
			return a, true
		}
	}
	return Addresses{}, false
}

// tailBytes is enough for a list of configuration errors, or for the start of a panic's stack.
const tailBytes = 8 << 10

// Tail returns the end of the scheduler's log, for an error message.
func Tail(log []byte) string {
	return strings.TrimSpace(string(log[max(len(log)-tailBytes, 0):]))
}

// LogOnFailure adds the end of the scheduler's log to the output of a test that fails.
func LogOnFailure(t testing.TB, tail func() string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the end of the scheduler's log:\n%s", tail())
		}
	})
}
