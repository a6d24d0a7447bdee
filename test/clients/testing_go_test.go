//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// guideConfig returns the scheduler.yaml of "Test your service", which is that page's first block.
func guideConfig(t *testing.T) string {
	t.Helper()
	first := blocks(t, root+"/docs/guides/testing.md")[0]
	require.Equal(t, "yaml", first.language)
	return first.text
}

func TestTestingGuideGoTestPassesTwentyTimes(t *testing.T) {
	printed := map[string][]string{}
	for _, b := range blocks(t, root+"/docs/guides/testing.md") {
		printed[b.language] = append(printed[b.language], b.text)
	}
	test, service, commands := printed["go"][0], printed["go"][1], printed["sh"][0]
	require.NotContains(t, test+service, "Sleep")
	dir := filepath.Join(t.TempDir(), "shop")
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.NoError(t, os.Symlink(path(t, root), filepath.Join(dir, "../delay-scheduler")))
	write(t, dir, "shop_test.go", test)
	write(t, dir, "shop.go", service)
	write(t, dir, "scheduler.yaml", guideConfig(t))

	cmd := exec.CommandContext(t.Context(), "bash", "-euc", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(),
		"DELAY_SCHEDULER_IMAGE=", "DELAY_SCHEDULER_BINARY="+testproc.Scheduler(t), "GOFLAGS="+os.Getenv("GOFLAGS")+" -count=20 -v")
	output, err := cmd.CombinedOutput()

	require.NoError(t, err, "%s", output)
	require.Equal(t, 4*20, strings.Count(string(output), "--- PASS"), "%s", output)
	modules, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	require.NoError(t, err)
	require.NotContains(t, string(modules), "testcontainers")
}
