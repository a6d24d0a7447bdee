package api

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/deadletter"
)

// example matches a command in the manual, and its output if the manual shows one.
var example = regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n(?:\n```json\n(.*?)^```\n)?")

func TestDocumentedCurlExamplesRun(t *testing.T) {
	if testing.Short() {
		t.Skip("needs curl: run make test-integration")
	}
	text, err := os.ReadFile("../../docs/reference/dead-letters-api.md")
	require.NoError(t, err)
	examples := example.FindAllStringSubmatch(string(text), -1)
	require.Greater(t, len(examples), 5)
	s := slow()
	s.ids = "20260308-1200-k3m9"
	_, base := serve(t, s, Options{Admits: admits})
	for _, e := range examples {
		if strings.Contains(e[1], "$V1/") {
			continue // the tests of internal/pending/pendingapi run the $V1 examples
		}
		if strings.Contains(e[1], "$API/replays/") {
			finish(t, s) // by this example, a reader's replay would have finished
		}
		cmd := exec.Command("bash", "-eu", "-o", "pipefail", "-c", e[1])
		cmd.Env = append(os.Environ(), "API="+base+Base, "TOKEN="+token)
		var complaints strings.Builder
		cmd.Stderr = &complaints
		out, err := cmd.Output()
		require.NoError(t, err, "%s\n%s%s", e[1], out, complaints.String())
		if e[2] != "" {
			require.JSONEq(t, e[2], string(out), "%s\n%s", e[1], out)
		}
	}
}

// finish lets all replays run to their end.
func finish(t *testing.T, s *fakeOperations) {
	t.Helper()
	for {
		select {
		case s.turn <- struct{}{}:
		case <-time.After(10 * time.Millisecond):
			if all, err := s.Replays(t.Context(), 1); err == nil && all[0].State != deadletter.ReplayRunning {
				return
			}
		}
	}
}
