//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"delay-scheduler/internal/testkafka"
	"delay-scheduler/internal/testpostgres"
	"delay-scheduler/internal/testproc"
)

// releaseCommit is the last release.
const releaseCommit = "017c4923b76b85e0b59bdafa63bbdc57658cdf7e"

// version is a source tree and the scheduler built from it.
type version struct{ dir, binary string }

// Set by TestMain.
var (
	release, current version
	cacheDir         string
)

func TestMain(m *testing.M) {
	testkafka.Together(12) // All at once: the longest tests mostly wait.
	if err := buildVersions(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := testkafka.Main(m)
	if err := testpostgres.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func buildVersions() (err error) {
	if current.dir, err = filepath.Abs("../.."); err != nil {
		return err
	}
	cacheDir = filepath.Join(current.dir, ".cache", "compat")
	release.dir = filepath.Join(cacheDir, releaseCommit[:7])
	release.binary = filepath.Join(release.dir, "bin", "scheduler-release")
	if _, err := os.Stat(release.dir); err != nil {
		if err := extractRelease(); err != nil {
			return err
		}
	}
	if _, err := output(release.dir, "go", "build", "-buildvcs=false", "-ldflags=-w", "-o", release.binary, "./cmd/scheduler"); err != nil {
		return err
	}
	current.binary, err = testproc.BuildScheduler()
	return err
}

func extractRelease() error {
	if _, err := output(current.dir, "git", "cat-file", "-e", releaseCommit); err != nil {
		return fmt.Errorf("find release %.7s in git history (in a shallow clone, run `git fetch --unshallow`): %w", releaseCommit, err)
	}
	if err := os.MkdirAll(cacheDir, 0o755); err != nil {
		return err
	}
	// The rename keeps an interrupted run from leaving half a tree.
	partial, err := os.MkdirTemp(cacheDir, "partial-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(partial) }()
	archive := filepath.Join(partial, "release.tar")
	// Test files are left out, or `make fuzz` would find them.
	if _, err := output(current.dir, "git", "archive", "--prefix=tree/", "-o", archive, releaseCommit, ".", ":!*_test.go"); err != nil {
		return err
	}
	if _, err := output(partial, "tar", "-xf", archive); err != nil {
		return err
	}
	return os.Rename(filepath.Join(partial, "tree"), release.dir)
}

// output runs a program in dir and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}
