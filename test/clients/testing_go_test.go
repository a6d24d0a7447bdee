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

// guideConfig returns the scheduler.yaml of "Test your service".
func guideConfig(t *testing.T) string {
	t.Helper()
	return example(t, "yaml", "shop/scheduler.yaml").text
}

func TestShopExamplePassesInPlace(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v")
	cmd.Dir = path(t, root+"/examples/shop")
	cmd.Env = append(os.Environ(), "DELAY_SCHEDULER_IMAGE=", "DELAY_SCHEDULER_BINARY="+testproc.Scheduler(t))
	output, err := cmd.CombinedOutput()

	require.NoError(t, err, "%s", output)
	require.Equal(t, 4, strings.Count(string(output), "--- PASS"), "%s", output)
}

func TestTestingGuideGoTestPassesTwentyTimes(t *testing.T) {
	test := example(t, "go", "shop/shop_test.go").text
	service := example(t, "go", "shop/shop.go").text
	commands := printedIn(t, root+"/docs/guides/testing.md", "sh", "go mod init")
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
