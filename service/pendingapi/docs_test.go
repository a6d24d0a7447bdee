package pendingapi

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocumentedCurlExamplesSucceed(t *testing.T) {
	if testing.Short() {
		t.Skip("needs curl: run make test-integration")
	}
	text, err := os.ReadFile("../../docs/reference/dead-letters-api.md")
	require.NoError(t, err)
	examples := regexp.MustCompile("```sh\n([^`]*\\$V1/[^`]*)```").FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, examples)
	f := serve(t, admits)
	f.produce(order("order-42", "close-order-42"))
	*f.view = failingGroup()
	f.view.Members, f.view.Uncovered = f.view.Members[:1], nil // Every member reports.
	web := httptest.NewServer(f.checked)
	defer web.Close()
	for _, e := range examples {
		cmd := exec.Command("bash", "-eu", "-c", e[1])
		cmd.Env = append(os.Environ(), "V1="+web.URL+base, "TOKEN="+token)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s\n%s", e[1], out)
		require.NotRegexp(t, `"(complete|in_effect)": false`, string(out))
	}
}
