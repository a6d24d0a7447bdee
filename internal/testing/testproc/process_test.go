package testproc

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWaitingForConditionFailsIfChildProcessExits(t *testing.T) {
	p := Run(t, exec.Command("sh", "-c", "echo bad flag >&2; exit 3"))
	require.ErrorContains(t, p.Await(t.Context(), "nothing", func() bool { return false }), "exit status 3")
	require.ErrorContains(t, p.Wait(), "exit status 3")
	require.Equal(t, "bad flag\n", p.Output())
}

func TestProcessIgnoringSIGTERMIsKilledAfterTimeout(t *testing.T) {
	p := Run(t, exec.Command("sh", "-c", "trap '' TERM; echo ready; exec sleep 3600"))
	require.NoError(t, p.Await(t.Context(), "the trap", func() bool { return strings.Contains(p.Output(), "ready") }))
	require.ErrorContains(t, p.Stop(syscall.SIGTERM, time.Millisecond), "still running")
	require.False(t, p.Running())
}
