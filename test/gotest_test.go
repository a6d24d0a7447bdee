package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const sample = `package sample
	import "testing"
	func TestPasses(t *testing.T)  { t.Run("inner", func(*testing.T) {}) }
	func TestFails(t *testing.T)   { t.Fatal("the reason") }
	func TestSkips(t *testing.T)   { t.Skip() }
	func TestParent(t *testing.T)  { t.Run("inner", func(t *testing.T) { t.Skip() }) }
`

func TestRunFailsUnlessATestRanAndNoneFailed(t *testing.T) {
	if testing.Short() {
		t.Skip("links a test binary for each case")
	}
	script, err := filepath.Abs("gotest.sh")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sample_test.go"), []byte(sample), 0o600))
	t.Setenv("TEST_REPORTS", "")

	for selection, failure := range map[string]string{
		"Passes":         "",
		"Passes|Skips":   "",
		"Passes|Fails":   "the reason",
		"Missing":        "no test ran",
		"Passes/missing": "no test ran",
		"Skips":          "no test ran",
		"Parent":         "no test ran",
	} {
		cmd := exec.CommandContext(t.Context(), script, "-run", selection, "sample_test.go")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.Equal(t, failure != "", err != nil, "%s: %s", selection, out)
		require.Contains(t, string(out), failure, selection)
	}
}

func TestOnlyListedPackagesAreCached(t *testing.T) {
	if testing.Short() {
		t.Skip("links test binaries")
	}
	script, err := filepath.Abs("gotest.sh")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"go.mod":                {Data: []byte("module sample\n")},
		"first/sample_test.go":  {Data: []byte(sample)},
		"second/sample_test.go": {Data: []byte(sample)},
	}))
	t.Setenv("TEST_REPORTS", "")
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), script, append([]string{"-run", "Passes"}, args...)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := run("--uncached", "--cached", "./first", "./second")
	require.NoError(t, err, out)

	out, err = run("--uncached", "./first", "--cached", "./second")
	require.NoError(t, err, out)
	require.Regexp(t, `first \(\d`, out)
	require.Contains(t, out, "second (cached)")

	out, err = run("./second")
	require.NoError(t, err, out)
	require.NotContains(t, out, "(cached)")

	out, err = run("--uncached", "./missing", "--cached", "./second")
	require.Error(t, err, "the second list must not hide a failure in the first")
	require.Contains(t, out, "second (cached)")
}

func TestOnlyTheDefaultQuickRunIsCached(t *testing.T) {
	if testing.Short() {
		t.Skip("runs make for each case")
	}
	t.Setenv("MAKEFLAGS", "")
	for args, cached := range map[string]bool{
		"test":                  true,
		"test SEED=7":           false,
		"test RAPID_CHECKS=500": false,
		"test FLAGS=-count=1":   false,
		"test PKG=./test/cases": false,
		"test-race":             false,
		"test-models":           false,
	} {
		cmd := exec.CommandContext(t.Context(), "make", strings.Fields("-n -C .. PKG=./delay EXCEPT= FLAGS= RACE= "+args)...)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", args, out)
		require.Equal(t, cached, strings.Contains(string(out), "--cached delay-scheduler/"), "%s: %s", args, out)
	}
}
