package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/command"
)

func TestDevRefusesAFileThatItCannotRunAsWritten(t *testing.T) {
	t.Parallel()
	file := testcli.File(t, "dev-config.yaml", "delivery: exactly-once")
	data := filepath.Join(t.TempDir(), "data")
	for want, flags := range map[string][]string{
		"it is empty":          {"-c", ""},
		"no such file":         {"-c", file + ".missing"},
		"wrong.yaml:1":         {"-c", testcli.File(t, "wrong.yaml", "sources: [{}]")},
		"--sample has its own": {"-c", file, "--sample"},
		"set carry in":         {"-c", file, "--carry"},
		"set retry.steps in":   {"-c", file, "--retry-steps", "1s"},
		"would overwrite":      {"-c", file, "--data", filepath.Dir(file)},
	} {
		r := scheduler(t, append([]string{"dev", "--data", data, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"}, flags...)...)
		require.Equal(t, command.ExitUsage, r.Code, want)
		require.Contains(t, r.Stderr, want)
	}
	require.NoDirExists(t, data)
}

func TestDevIgnoresTheFileOfTheEnvironment(t *testing.T) {
	file := testcli.File(t, "dev-config.yaml", "sources: [{}]")
	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(file), "test-clock"), []byte("unreadable"), 0o600))
	t.Setenv("SCHEDULER_CONFIG", file)

	d, _, _ := dev(t, t.TempDir())

	require.Contains(t, d.field("topics"), "orders-delay")
}

func TestEachFileHasItsOwnDevData(t *testing.T) {
	t.Parallel()
	builtIn, err := defaultDevData(app.DevOptions{})
	require.NoError(t, err)
	dataOf := func(path string) string {
		file, err := config.ReadDevFile(path)
		require.NoError(t, err)
		dir, err := defaultDevData(app.DevOptions{File: file})
		require.NoError(t, err)
		return dir
	}
	shop := testcli.File(t, "scheduler.yaml", "")

	require.NotEqual(t, builtIn, dataOf(shop))
	require.NotEqual(t, dataOf(testcli.File(t, "scheduler.yaml", "")), dataOf(shop))
	require.Equal(t, dataOf(filepath.Dir(shop)+"/./scheduler.yaml"), dataOf(shop))
}
