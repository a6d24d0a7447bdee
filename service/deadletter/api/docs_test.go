package api

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// example matches a command in the manual.
var example = regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n")

// The manual has the commands, and openapi.yaml their answers.
func TestDocumentedCurlExamplesRun(t *testing.T) {
	if testing.Short() {
		t.Skip("needs curl: run make test-integration")
	}
	text, err := os.ReadFile("../../../docs/reference/dead-letters-api.md")
	require.NoError(t, err)
	examples := example.FindAllStringSubmatch(string(text), -1)
	require.Greater(t, len(examples), 5)
	s := slow()
	s.ids = "20260308-1200-k3m9"
	_, base := serve(t, s, Options{Admits: admits})
	var answers []any
	for _, e := range examples {
		if strings.Contains(e[1], "$V1/") {
			continue // the tests of service/pendingapi run the $V1 examples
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
		if len(out) > 0 {
			var answer any
			require.NoError(t, json.Unmarshal(out, &answer), "%s\n%s", e[1], out)
			answers = append(answers, answer)
		}
	}
	documented := exampleAnswers(t)
	require.Len(t, documented, 6)
	for operation, answer := range documented {
		require.Contains(t, answers, answer, "no command in the manual gets the example answer of %s", operation)
	}
}

// exampleAnswers returns the example answers of openapi.yaml, by operation id.
func exampleAnswers(t *testing.T) map[string]any {
	t.Helper()
	answers := map[string]any{}
	for _, path := range document3(t).Paths.Map() {
		for _, op := range path.Operations() {
			response := op.Responses.Status(http.StatusOK)
			if response == nil {
				continue
			}
			if body := response.Value.Content["application/json"]; body != nil && body.Example != nil {
				answers[op.OperationID] = body.Example
			}
		}
	}
	return answers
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
