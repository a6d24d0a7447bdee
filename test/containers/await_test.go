package containers

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// timeout is how long one step may take on a busy machine.
	timeout = 3 * time.Minute
	// brokerTimeout is for the start of a broker, which has taken over a minute on a busy machine.
	brokerTimeout = 5 * time.Minute
	// commandTimeout ends a command that hangs, so that the failure has its name and output. It allows for an image build.
	commandTimeout = 12 * time.Minute
	// attemptTimeout keeps one request without an answer from using up a whole wait.
	attemptTimeout = 20 * time.Second
)

// limited returns a command that is killed after commandTimeout. Unlike with t.Context, it can run in a cleanup.
func limited(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.WaitDelay = attemptTimeout // A killed command's children can keep its output open.
	return cmd
}

// await polls in the test's goroutine until check passes, and fails with its last error.
func await(t *testing.T, within time.Duration, what string, check func(context.Context) error) {
	t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(within); ; <-tick.C {
		ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
		err := check(ctx)
		cancel()
		if err == nil || time.Now().After(deadline) {
			require.NoError(t, err, "waited %v for %s", within, what)
			return
		}
	}
}
