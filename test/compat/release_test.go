//go:build compat

package compat

import (
	"bytes"
	"context"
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
	if release.dir, release.binary, err = testproc.BuildRelease(context.Background()); err != nil {
		return err
	}
	current.binary, err = testproc.BuildScheduler()
	return err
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
