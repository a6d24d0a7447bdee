//go:build clients

package clients

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// pytest runs pytest in dir with the scheduler's binary, and returns its output. The run must pass and leave no data.
func pytest(t *testing.T, dir string, args ...string) string {
	t.Helper()
	temporary := t.TempDir()
	options := []string{"-B", "-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", "--basetemp", t.TempDir()}
	cmd := python(t, append(options, args...)...)
	cmd.Env = append(cmd.Env, "DELAY_SCHEDULER_BINARY="+testproc.Scheduler(t), "DELAY_SCHEDULER_IMAGE=", "TMPDIR="+temporary)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput() // The kit bounds each wait.
	require.NoError(t, err, string(output))
	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	require.Empty(t, left)
	return string(output)
}

func TestPythonGuideTestPassesTwentyTimesInARow(t *testing.T) {
	t.Parallel()
	const runs, tests = 20, 4
	code := example(t, "python", "shop/test_shop.py").text
	require.NotContains(t, code, "sleep")
	dir := t.TempDir()
	write(t, dir, "scheduler.yaml", guideConfig(t))
	for run := range runs {
		write(t, dir, fmt.Sprintf("test_shop_%02d.py", run), code)
	}
	require.Contains(t, pytest(t, dir, "-W", "error"), fmt.Sprintf("\n%d passed in ", runs*tests))
}

func TestPythonKitOnTheBinary(t *testing.T) {
	t.Parallel()
	pytest(t, t.TempDir(), path(t, "testdata/test_kit.py"))
}
